import type { ClockStep } from "../../base/lib/clock.ts";
import type { BootEvent } from "../../state/model/boot-event.ts";
import type { RecordedEvent } from "../../state/model/boot-record.ts";

/** This limits the memory if a broken time service sets the clock again and again. */
const maxSteps = 100;

/** Converts the times of stored events to the present clock. The stored events keep the times that the clock showed then. */
export class EventTimes {
  #steps: { lastSequence: number; move: ClockStep["move"] }[] = [];

  /** Records a step of the clock that came after the event with this sequence number. */
  add(lastSequence: number, move: ClockStep["move"]): void {
    this.#steps = [...this.#steps, { lastSequence, move }].slice(-maxSteps);
  }

  convert({ sequence, event }: RecordedEvent): BootEvent {
    const later = this.#steps.filter(({ lastSequence }) => sequence <= lastSequence);
    return { ...event, atMs: later.reduce((atMs, { move }) => move(atMs), event.atMs) };
  }
}
