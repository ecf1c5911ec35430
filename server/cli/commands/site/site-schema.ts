import { Argument, type Command } from "commander";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { editorSchema, type SchemaName, schemaNames } from "./editor-schemas.ts";

const text: CommandText = {
  summary: "print a JSON Schema for editors",
  description: `Prints the JSON Schema of a cluster file, of the head's configuration, or of an image definition. With it, an editor completes and describes keys, and marks unknown ones. It needs no head.

To use it with the YAML language server, start the file with a line like this:

    # yaml-language-server: $schema=cluster.schema.json`,
  examples: [
    ["provision site schema cluster > cluster.schema.json", "write the schema of cluster.yaml"],
    ["provision site schema image > image.schema.json", "write the schema of image.yaml"],
  ],
};

export function addSiteSchema(program: Command, context: CliContext): void {
  const command = define(program, "schema", text).addArgument(
    new Argument("<kind>", "kind of file").choices(schemaNames),
  );
  act(command, text, "reads", context, (run, name) => run.json(editorSchema(name as SchemaName)));
}
