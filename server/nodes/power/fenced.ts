import type { Fence } from "../../state/model/member.ts";
import type { PowerControl } from "../../state/model/power.ts";

/** Returns a session that changes a machine only after a majority has confirmed that this head is still active. */
export function fenced(control: PowerControl, fence: Fence | undefined): PowerControl {
  if (fence === undefined) return control;
  const bootFromNetwork = control.bootFromNetwork?.bind(control);
  const press = control.press?.bind(control);
  const admit = control.admit?.bind(control);
  const locate = control.locate?.bind(control);
  return {
    state: () => control.state(),
    set: (state) => fence.confirm().then(() => control.set(state)),
    ...(control.identity && { identity: control.identity.bind(control) }),
    ...(press && { press: (button) => fence.confirm().then(() => press(button)) }),
    ...(bootFromNetwork && { bootFromNetwork: () => fence.confirm().then(bootFromNetwork) }),
    ...(control.willBootFromNetwork && { willBootFromNetwork: control.willBootFromNetwork.bind(control) }),
    ...(admit && { admit: (user) => fence.confirm().then(() => admit(user)) }),
    ...(locate && { locate: (isLit) => fence.confirm().then(() => locate(isLit)) }),
    ...(control.resetAgoMs && { resetAgoMs: control.resetAgoMs.bind(control) }),
    close: async () => control.close?.(),
  };
}
