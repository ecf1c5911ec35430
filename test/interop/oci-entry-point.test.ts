import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { installationRoot } from "../../server/paths.ts";
import { writeFiles } from "../support/images/apt-repository.ts";
import { temporaryDirectory } from "../support/general/temporary.ts";

test("the container starts its head even if it cannot record the node image's version", async (t) => {
  const place = temporaryDirectory(t);
  writeFiles(place, { provision: '#!/bin/sh\necho "$1"\n' });
  const script = `for top in /etc /var/lib /srv /usr/share/doc; do mount -t tmpfs none $top; done
    mkdir /etc/provision /var/lib/provision /srv/provision /usr/share/doc/provision-node-image
    touch /etc/provision/provision.yaml
    echo 1 | tee /usr/share/doc/provision-node-image/copyright >/etc/provision/.node-image
    mount --bind -o ro /etc/provision /etc/provision
    exec sh "$0"`;
  const words = ["--mount", "sh", "-ec", script, join(installationRoot, "packaging/oci/entry-point")];
  const { stdout } = await execa("unshare", words, { env: { PATH: `${place}:/usr/bin:/bin` } });
  assert.equal(stdout, "serve");
});
