import { type Command, InvalidArgumentError, Option } from "commander";
import { type ColorChoice, colorChoices } from "./output/terminal.ts";

const generalOptions = "General options:";

/** Adds the options that `provision` and all its commands have. */
export function addGeneralOptions(command: Command, json: boolean): void {
  if (json)
    command.addOption(general("--json", "print JSON; timestamps are milliseconds since the Unix epoch"));
  command.addOption(
    general(
      "--config <file>",
      "configuration file (default: $PROVISION_CONFIG, then /etc/provision/provision.yaml, then the file of a running lab)",
    ),
  );
  command.addOption(
    general(
      "--remote <url>",
      "URL of a remote head to use, with the token in $PROVISION_TOKEN (default: $PROVISION_REMOTE)",
    ),
  );
  command.addOption(
    general(
      "--color <when>",
      "when to use color: auto, always or never (default: auto, on a terminal unless NO_COLOR is set)",
    ).argParser(colorChoice),
  );
  command.addHelpOption(general("-h, --help", "print this help"));
}

function colorChoice(value: string): ColorChoice {
  const choice = colorChoices.find((each) => each === value);
  if (choice === undefined) throw new InvalidArgumentError(`Expected one of: ${colorChoices.join(", ")}.`);
  return choice;
}

function general(flags: string, description: string): Option {
  return new Option(flags, description).helpGroup(generalOptions);
}
