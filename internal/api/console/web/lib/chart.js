// Time charts and sparklines in SVG. Both scale with CSS alone, so nothing is measured or redrawn on a resize.

/** @typedef {'blue' | 'green' | 'amber' | 'red' | 'violet'} Tone */
/** @typedef {ReadonlyArray<number | null>} Samples A null is a gap. */

const SVG = 'http://www.w3.org/2000/svg';
/** The side of the square in which lines are drawn before CSS stretches it. */
const SIDE = 1000;
/** The most labels on the time axis. Five fit on a phone. */
const MAX_TIME_TICKS = 5;
const TIME_STEPS_S = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 21600, 86400];

const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });
const exact = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });

const sheet = document.createElement('link');
sheet.rel = 'stylesheet';
sheet.href = new URL('../css/chart.css', import.meta.url).href;
document.head.append(sheet);

/**
 * @template {keyof SVGElementTagNameMap} K
 * @param {K} tag
 * @param {Record<string, string | number>} attrs
 * @param {...(Node | string)} children
 */
function svg(tag, attrs, ...children) {
  const el = document.createElementNS(SVG, tag);
  for (const [name, value] of Object.entries(attrs)) el.setAttribute(name, String(value));
  el.append(...children);
  return el;
}

/**
 * @param {string} tag
 * @param {string} className
 * @param {...(Node | string)} children
 */
function html(tag, className, ...children) {
  const el = document.createElement(tag);
  el.className = className;
  el.append(...children);
  return el;
}

/** @param {number | null | undefined} v @returns {v is number} */
const known = (v) => Number.isFinite(v);

/** @param {Samples} values */
const peak = (values) => values.reduce((/** @type {number} */ max, v) => (known(v) && v > max ? v : max), 0);

/** @param {number} ms @param {boolean} seconds */
const clock = (ms, seconds) => new Date(ms).toTimeString().slice(0, seconds ? 8 : 5);

/**
 * Returns round values from 0 to at least max, in at most four steps. Whole samples get whole steps.
 * @param {number} max
 * @param {boolean} whole
 */
function valueTicks(max, whole) {
  if (max <= 0) return [0, 1];
  const power = 10 ** Math.floor(Math.log10(max / 4));
  const step = Math.max(whole ? 1 : 0, power * ([1, 2, 5].find((m) => m * power * 4 >= max) ?? 10));
  return Array.from({ length: Math.ceil(max / step) + 1 }, (_, i) => i * step);
}

/**
 * Returns round times between from and to, with their labels.
 * @param {number} from
 * @param {number} to
 */
function timeTicks(from, to) {
  const least = (to - from) / MAX_TIME_TICKS;
  const step = 1000 * (TIME_STEPS_S.find((s) => s * 1000 > least) ?? Math.ceil(least / 1000));
  const ticks = [];
  for (let at = Math.ceil(from / step) * step; at <= to; at += step) ticks.push({ at, label: clock(at, step < 60_000) });
  return ticks;
}

/**
 * Draws one series as a line over a faint area. A gap breaks both.
 * @param {Samples} values
 * @param {(index: number) => number} x from 0 to 1
 * @param {number} top the value at the upper edge
 * @param {Tone} tone
 */
function drawSeries(values, x, top, tone) {
  /** @type {[number, number][][]} */
  const runs = [[]];
  values.forEach((v, i) => {
    if (known(v)) runs[runs.length - 1].push([Math.round(x(i) * SIDE), Math.round((1 - Math.max(v, 0) / top) * SIDE)]);
    else runs.push([]);
  });
  let line = '';
  let area = '';
  for (const run of runs) {
    if (run.length === 0) continue;
    const points = run.join(' ');
    line += `M${points}h0`; // h0 makes a lone sample a dot
    area += `M${run[0][0]},${SIDE} ${points}V${SIDE}z`;
  }
  return svg('g', { class: `tone-${tone}` }, svg('path', { class: 'chart-area', d: area }), svg('path', { class: 'chart-line', d: line }));
}

const STRETCHED = { viewBox: `0 0 ${SIDE} ${SIDE}`, preserveAspectRatio: 'none' };

/**
 * Draws evenly spaced samples from 0 to their peak, without axes. Without a label, screen readers skip it.
 * @param {Samples} values
 * @param {{tone?: Tone, label?: string}} [options]
 */
export function sparkline(values, { tone = 'blue', label } = {}) {
  const top = peak(values);
  const name = label ? { role: 'img', 'aria-label': label } : { 'aria-hidden': 'true' };
  const el = svg('svg', { class: top > 0 ? 'sparkline' : 'sparkline idle', width: 72, height: 20, ...STRETCHED });
  for (const [attr, value] of Object.entries(name)) el.setAttribute(attr, value);
  el.append(drawSeries(values, (i) => (values.length > 1 ? i / (values.length - 1) : 1), top || 1, tone));
  return el;
}

/**
 * @typedef {object} ChartOptions
 * @property {string} title
 * @property {{label: string, tone: Tone}[]} series
 * @property {string} [unit] follows each value in the legend
 * @property {(value: number) => string} [format] formats the values in the legend
 * @property {string} [empty] shown while there are fewer than two samples
 */

/**
 * Creates a line chart over time. The legend shows the latest values, or those of the sample that the pointer or the
 * arrow keys select. To a screen reader the plot is a slider over the samples.
 * @param {ChartOptions} options
 * @returns {{el: HTMLElement, update: (timesMs: ReadonlyArray<number>, values: ReadonlyArray<Samples>) => void}}
 */
export function timeChart({ title, series, unit = '', format = exact.format, empty = 'Collecting samples…' }) {
  /** @type {ReadonlyArray<number>} */
  let times = [];
  /** @type {ReadonlyArray<Samples>} */
  let data = [];
  /** The time of the selected sample, so that the selection survives an update. @type {number | null} */
  let selected = null;

  const when = html('span', 'chart-when');
  const readings = series.map(() => html('b', 'chart-value', '–'));
  const legend = html('ul', 'chart-legend', ...series.map((s, i) => html('li', `tone-${s.tone}`, `${s.label} `, readings[i])));
  const drawing = svg('g', {});
  const cursor = svg('line', { class: 'chart-cursor', y1: 0, y2: '100%', visibility: 'hidden' });
  const canvas = svg('svg', { width: '100%', height: '100%', 'aria-hidden': 'true' }, drawing, cursor);
  const plot = html('div', 'chart-plot', canvas);
  const placeholder = html('p', 'chart-empty', empty);
  plot.tabIndex = 0;
  plot.hidden = true;
  plot.setAttribute('role', 'slider');
  plot.setAttribute('aria-label', `${title} over time`);
  plot.setAttribute('aria-valuemin', '0');
  const el = html('figure', 'chart', html('figcaption', 'chart-head', html('span', 'chart-title', title, when), legend), plot, placeholder);

  /** @param {number} at */
  const fraction = (at) => (at - times[0]) / (times[times.length - 1] - times[0] || 1);
  /** @param {number} at */
  const nearest = (at) => times.reduce((best, t, i) => (Math.abs(t - at) < Math.abs(times[best] - at) ? i : best), 0);
  const index = () => (selected === null ? times.length - 1 : nearest(selected));

  function showReadings() {
    const i = index();
    const texts = series.map((_, s) => {
      const v = data[s]?.[i];
      return known(v) ? format(v) + unit : null;
    });
    readings.forEach((reading, s) => {
      if (reading.textContent !== (texts[s] ?? '–')) reading.textContent = texts[s] ?? '–';
    });
    if (i < 0) return;
    when.textContent = selected === null ? '' : ` at ${clock(times[i], true)}`;
    cursor.setAttribute('visibility', selected === null ? 'hidden' : 'visible');
    for (const end of ['x1', 'x2']) cursor.setAttribute(end, `${fraction(times[i]) * 100}%`);
    plot.setAttribute('aria-valuemax', String(times.length - 1));
    plot.setAttribute('aria-valuenow', String(i));
    plot.setAttribute('aria-valuetext', `${clock(times[i], true)}: ${series.map((s, n) => `${s.label} ${texts[n] ?? 'unknown'}`).join(', ')}`);
  }

  /** @param {number | null} at */
  function select(at) {
    selected = at;
    showReadings();
  }

  function draw() {
    const ticks = valueTicks(Math.max(0, ...data.map(peak)), data.every((values) => values.every((v) => !known(v) || Number.isInteger(v))));
    const top = ticks[ticks.length - 1];
    const axes = ticks.flatMap((v) => {
      const y = `${(1 - v / top) * 100}%`;
      return [svg('line', { class: 'chart-grid', x2: '100%', y1: y, y2: y }), svg('text', { x: -8, y, dy: 4, 'text-anchor': 'end' }, compact.format(v))];
    });
    for (const { at, label } of timeTicks(times[0], times[times.length - 1])) {
      const x = `${fraction(at) * 100}%`;
      if (fraction(at) > 0.94) continue; // the label would leave the figure
      axes.push(svg('text', { x, y: '100%', dy: 18, 'text-anchor': 'middle' }, label));
    }
    // The first series is drawn last, so that it is on top.
    const lines = series.map((s, i) => drawSeries((data[i] ?? []).slice(0, times.length), (n) => fraction(times[n]), top, s.tone)).reverse();
    drawing.replaceChildren(...axes, svg('svg', STRETCHED, ...lines));
  }

  plot.addEventListener('pointermove', (event) => {
    const box = canvas.getBoundingClientRect();
    select(times[0] + ((event.clientX - box.left) / box.width) * (times[times.length - 1] - times[0]));
  });
  plot.addEventListener('pointerleave', () => select(null));
  plot.addEventListener('blur', () => select(null));
  plot.addEventListener('keydown', (event) => {
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    /** @type {Record<string, number | undefined>} */
    const steps = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1, PageDown: -10, PageUp: 10, Home: -Infinity, End: Infinity };
    const step = steps[event.key];
    if (step === undefined) return;
    event.preventDefault();
    select(times[Math.min(times.length - 1, Math.max(0, index() + step))]);
  });

  return {
    el,
    update(timesMs, values) {
      times = timesMs;
      data = values;
      plot.hidden = times.length < 2;
      placeholder.hidden = !plot.hidden;
      if (!plot.hidden) draw();
      showReadings();
    },
  };
}
