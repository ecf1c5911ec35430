import assert from "node:assert/strict";
import { once } from "node:events";
import { copyFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { connect } from "node:tls";
import { createApiListener } from "../../../../server/admin/api/listener.ts";
import { listenerComponent } from "../../../../server/admin/api/listener-component.ts";
import { ServedCertificate } from "../../../../server/admin/api/served-certificate.ts";
import { apiChecks, tokenChecks } from "../../../../server/admin/doctor/api-checks.ts";
import { TokenUseCases } from "../../../../server/admin/use-cases/tokens.ts";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { storedFlag } from "../../../../server/state/store/stored-flag.ts";
import { writeDatedCertificate } from "../../../support/general/certificates.ts";
import { serveHead } from "../../../support/head/served-head.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";
import { until } from "../../../support/general/until.ts";

const dayMs = 86_400_000;

function certificates(t, days) {
  const directory = temporaryDirectory(t);
  const issue = (name, validity) => writeDatedCertificate(directory, name, validity);
  return { issue, tls: issue("api", days) };
}

const subjects = (owner) => owner.problems().map(({ subject }) => subject);

test("the API reports a certificate that expires soon, and serves the renewed one without a restart", async (t) => {
  const { issue, tls } = certificates(t, [-89, 1]);
  const api = { enabled: true, address: "127.0.0.1", port: 0, tls };
  const listener = createApiListener(api, () => undefined, silentLog, { refreshMs: 20 });
  const component = listenerComponent(listener, { tokens: { expiryNotes: () => [] } }, silentLog);
  await component.start();
  t.after(component.stop);
  const servedDays = async () => {
    const socket = connect({ host: "127.0.0.1", port: listener.port(), rejectUnauthorized: false });
    await once(socket, "secureConnect");
    const { validToDate } = socket.getPeerX509Certificate();
    socket.destroy();
    return Math.round((validToDate - Date.now()) / dayMs);
  };
  assert.equal(await servedDays(), 1);
  assert.ok(component.isShown());
  assert.match(component.status().problems[0].text, /^the API's certificate expires at /);

  const former = listener.status();
  issue("api", [-1, 90]);
  assert.deepEqual(
    apiChecks(api, former, Date.now()),
    [],
    "doctor does not take the file's date for the listener's",
  );
  await until("the renewed certificate is served", async () => (await servedDays()) === 90);
  assert.deepEqual([component.isShown(), listener.problems()], [false, []]);
  assert.equal(apiChecks(api, listener.status(), Date.now())[0].state, "ok");
});

test("unusable files leave the certificate in use, and are a problem only if they stay", async (t) => {
  const { issue, tls } = certificates(t, [-1, 90]);
  const served = new ServedCertificate(tls);
  const damages = [
    () => copyFileSync(issue("other", [-1, 90]).certificate, tls.certificate),
    () => writeFileSync(tls.key, ""),
    () => issue("api", [-9, -1]),
    () => issue("api", [1, 90]),
  ];
  for (const damage of damages) {
    damage();
    const seen = [];
    for (const _ of [1, 2, 3]) {
      await served.refresh(() => undefined);
      seen.push(subjects(served));
    }
    assert.deepEqual(seen, [[], [], ["files"]]);
    issue("api", [-1, 90]);
    const used = t.mock.fn();
    await served.refresh(used);
    assert.deepEqual([used.mock.callCount(), subjects(served)], [1, []]);
  }
});

test("short-lived certificates that are being renewed raise no alarm, also after a restart", async (t) => {
  const { core } = await serveHead(t);
  const { issue, tls } = certificates(t, [-4, 2]);
  const start = async () => {
    const served = new ServedCertificate(tls, storedFlag(core.database, "renewed"));
    await served.load();
    return served;
  };
  const first = await start();
  assert.deepEqual(subjects(first), ["expiry"]);
  issue("api", [-1, 5]);
  await first.refresh(() => undefined);
  assert.deepEqual([subjects(first), subjects(await start())], [[], []]);
  issue("api", [-5, 0.5]);
  assert.deepEqual(subjects(await start()), ["expiry"]);
});

test("status and doctor name a token in use that expires, but neither an unused nor a short-lived one", async (t) => {
  const { core } = await serveHead(t);
  let nowMs = Date.now();
  const tokens = new TokenUseCases(core, { nowMs: () => nowMs });
  const add = async (name, days) =>
    (await tokens.add({ name, role: "viewer", lifetimeSeconds: days * 86_400 }, "ada")).secret;
  const [scraper, , day] = [await add("prometheus", 90), await add("unused", 90), await add("day", 1)];
  for (const secret of [scraper, day]) tokens.authenticate(secret);
  assert.deepEqual(tokens.expiryNotes(), []);
  nowMs += 85 * dayMs;
  tokens.authenticate(scraper);
  assert.match(tokens.expiryNotes().join(), /^the token prometheus expires at [^,]*$/);
  nowMs += 30 * dayMs;
  const component = listenerComponent({ problems: () => [] }, { tokens }, silentLog);
  const [check] = tokenChecks([{ name: component.name, ...component.status() }]);
  assert.match(`${check.state}: ${check.message}`, /^warn: the token prometheus expired at/);
});
