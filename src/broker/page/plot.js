// A group's lag over time. Positions are percentages, so the plot fits any width and its text keeps its size.

import { h, svg } from "./dom.js";
import { digits, duration, localTime } from "./text.js";
import { empty } from "./widgets.js";

const COMPACT = new Intl.NumberFormat("en-US", { notation: "compact", maximumFractionDigits: 1 });
const TIME_STEPS_MS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800].map((seconds) => seconds * 1000);
const LAG_STEPS_MAX = 4;
const READINGS_MAX = 120;
/** The node samples every two seconds. After a longer pause, the line between two samples is a guess. */
const GAP_MS = 20_000;

/** @param {Group["history"]} history */
export function lagPlot(history) {
  if (history.length < 2) return empty("The plot begins when the node has measured the lag twice.");
  const [[begin], [end, last, isPartial]] = [history[0], history[history.length - 1]];
  const lags = history.map(([, lag]) => lag);
  const [lowest, highest] = [Math.min(...lags), Math.max(...lags)];
  const lagStep = roundStep(highest / LAG_STEPS_MAX);
  const top = Math.max(1, Math.ceil(highest / lagStep)) * lagStep;
  // Labels without seconds are shorter, so one more fits.
  const timeStep = TIME_STEPS_MS.find((step) => step * (step < 60_000 ? 4 : 5) >= end - begin) ?? end - begin;
  const x = (/** @type {number} */ time) => (100 * (time - begin)) / (end - begin || 1);
  const y = (/** @type {number} */ lag) => 100 - (100 * lag) / top;
  const points = (/** @type {Group["history"]} */ samples) =>
    samples.map(([time, lag]) => `${x(time).toFixed(2)},${y(lag).toFixed(2)}`).join(" ");
  const stride = Math.ceil(history.length / READINGS_MAX);
  const readings = history.filter((_, at) => at % stride === 0);
  const width = 100 / (readings.length - 1);
  const words = `Lag in records over the last ${duration(end - begin)}: `
    + `latest ${isPartial ? "at least " : ""}${digits(last)}, lowest ${digits(lowest)}, highest ${digits(highest)}.`
    + (stretches(history).some((it) => it.partial)
      ? " Where the line is dashed, partitions or samples are missing." : "");

  return h("figure", { class: "plot card" },
    svg("svg", { role: "img", "aria-label": words },
      multiples(lagStep, 0, top).map((lag) => svg("g", {},
        svg("line", { x2: "100%", y1: `${y(lag)}%`, y2: `${y(lag)}%` }),
        svg("text", { x: -8, y: `${y(lag)}%`, dy: 4, "text-anchor": "end" }, COMPACT.format(lag)))),
      multiples(timeStep, begin, end).map((time) =>
        svg("text", { x: `${x(time)}%`, y: "100%", dy: 18, "text-anchor": "middle" },
          hour(time).slice(0, timeStep < 60_000 ? 8 : 5))),
      svg("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" },
        svg("polygon", { points: `0,100 ${points(history)} 100,100` }),
        stretches(history).map(({ partial, samples }) =>
          svg("polyline", { points: points(samples), class: partial && "partial" }))),
      // Each reading is a strip that shows its value under the pointer.
      readings.map(([time, lag, partial]) => svg("g", { class: "reading" },
        svg("rect", { x: `${x(time) - width / 2}%`, width: `${width}%`, height: "100%" }),
        svg("circle", { cx: `${x(time)}%`, cy: `${y(lag)}%`, r: 4 }),
        svg("text", { x: "100%", y: -10, "text-anchor": "end" },
          `${partial ? "at least " : ""}${digits(lag)} at ${hour(time)}`)))),
    h("figcaption", {}, words));
}

/** Cuts the line where it becomes partial or whole. @param {Group["history"]} history */
function stretches(history) {
  /** @type {{ partial: boolean, samples: Group["history"] }[]} */
  const all = [];
  for (const [at, sample] of history.slice(1).entries()) {
    const partial = sample[2] || history[at][2] || sample[0] - history[at][0] > GAP_MS;
    if (all.at(-1)?.partial !== partial) all.push({ partial, samples: [history[at]] });
    all.at(-1)?.samples.push(sample);
  }
  return all;
}

/** @param {number} ms */
const hour = (ms) => localTime(ms).slice(11, 19);

/** The next of 1, 2, 5, 10, 20, … @param {number} least */
function roundStep(least) {
  const power = 10 ** Math.floor(Math.log10(Math.max(1, least)));
  return power * ([1, 2, 5].find((factor) => factor * power >= least) ?? 10);
}

/** @param {number} step @param {number} from @param {number} to */
function multiples(step, from, to) {
  const first = Math.ceil(from / step);
  return Array.from({ length: Math.floor(to / step) - first + 1 }, (_, at) => (first + at) * step);
}
