import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import type { Points } from "../api/types";
import { clock } from "../logic/format";
import { theme } from "../state/page";
import { useStore } from "../state/store";

export interface Line {
    name: string;
    /** A custom property of the style sheet. */
    colour: string;
    points: Points;
    /** Zero is the good case, and is not drawn. */
    isAlarm?: boolean;
}

interface Props {
    /** In seconds since 1970, one for each point. */
    times: number[];
    lines: Line[];
    format: (value?: number | null) => string;
    isBytes?: boolean;
    /** So that one slow request does not flatten all others. */
    isLogarithmic?: boolean;
    /** Each line is the upper edge of a filled area, which covers the lines before it. */
    isFilled?: boolean;
}

const powersOfTwo = Array.from({ length: 60 }, (_, power) => 2 ** power);
const decades = [0.01, 0.1, 1, 10, 100, 1000, 10_000, 100_000];

/** Without points, both bounds are null. */
const decadesAround = (min: number | null, max: number | null): [number, number] => [
    decades.findLast((decade) => decade <= (min ?? 1)) ?? 0.01,
    decades.find((decade) => decade > (max ?? 1)) ?? 100_000,
];

/** Draws the lines and the axes. `onPoint` receives the index of the point under the pointer. */
export function Plot(props: Props & { onPoint: (index: number | null) => void }) {
    const box = useRef<HTMLDivElement>(null);
    const plot = useRef<uPlot>(null);
    const names = props.lines.map((line) => line.name).join();
    const colours = useStore(theme);

    useLayoutEffect(() => {
        const element = box.current;
        if (!element) return;
        const created = new uPlot(optionsOf(props, element, props.onPoint), [], element);
        const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: element.clientHeight }));
        observer.observe(element);
        plot.current = created;
        return () => {
            observer.disconnect();
            created.destroy();
        };
    }, [colours, names]);
    useLayoutEffect(() => plot.current?.setData([props.times, ...props.lines.map(drawnOf)]), [props.times, colours, names]);
    return <div class="plot" ref={box} aria-hidden="true" />;
}

/** The figures above the lines are the newest ones, or those under the pointer. They are also what a screen reader gets. */
export function Chart(props: Props & { title: string }) {
    const [pointed, setPointed] = useState<number | null>(null);
    const pointedTime = pointed === null ? undefined : props.times[pointed];
    return (
        <section class="card chart" aria-label={props.title}>
            <header>
                <h2>{props.title}</h2>
                {pointedTime !== undefined && <span class="faint">at {clock(1000 * pointedTime)}</span>}
            </header>
            <dl>
                {props.lines.map((line) => (
                    <div key={line.name} style={{ "--line": `var(${line.colour})` }}>
                        <dt>{line.name}</dt>
                        <dd>{props.format(line.points.at(pointed ?? -1))}</dd>
                    </div>
                ))}
            </dl>
            <Plot {...props} onPoint={setPointed} />
        </section>
    );
}

const drawnOf = ({ points, isAlarm }: Line) =>
    isAlarm ? points.map((point, i) => (point || points[i - 1] || points[i + 1] ? point : null)) : points;

/** A point between two gaps has no line, so it gets a dot. */
function lonePoints(plot: uPlot, series: number): number[] {
    const points = Array.from<number | null | undefined>(plot.data[series] ?? []);
    return points.flatMap((point, i) => (point != null && points[i - 1] == null && points[i + 1] == null ? [i] : []));
}

/** A canvas knows no custom properties, so the element resolves them. */
function resolved(element: HTMLElement, property: string): string {
    element.style.color = `var(${property})`;
    return getComputedStyle(element).color;
}

function optionsOf(
    { lines, format, isBytes, isLogarithmic, isFilled }: Props,
    element: HTMLElement,
    onPoint: (index: number | null) => void,
): uPlot.Options {
    const axis = { stroke: resolved(element, "--faint"), font: `11px ${getComputedStyle(element).fontFamily}`, ticks: { show: false } };
    const timeOf = (seconds: number, step: number) => clock(1000 * seconds).slice(0, step < 60 ? 8 : 5);
    return {
        width: element.clientWidth,
        height: element.clientHeight,
        padding: [8, 24, 0, 0],
        legend: { show: false },
        cursor: { y: false, drag: { x: false, y: false }, points: { show: false } },
        hooks: { setCursor: [(plot) => onPoint(plot.cursor.idx ?? null)] },
        scales: {
            x: { range: (_, min, max) => [Math.min(min, max - 60), max] },
            y: isLogarithmic
                ? { distr: 3, range: (_, min, max) => decadesAround(min, max) }
                : { range: (_, _min, max) => [0, max > 0 ? 1.15 * max : 1] },
        },
        axes: [
            {
                ...axis,
                grid: { show: false },
                size: 24,
                space: 90,
                values: (_, ticks, _i, _space, step) => ticks.map((tick) => timeOf(tick, step)),
            },
            {
                ...axis,
                grid: { stroke: resolved(element, "--rule"), width: 1 },
                size: 62,
                space: 32,
                incrs: isBytes ? powersOfTwo : undefined,
                ...(isLogarithmic && {
                    splits: (_, _axis, min, max) => decades.filter((tick) => tick >= min && tick <= max),
                    filter: (_, ticks) => ticks,
                }),
                values: (_, ticks) => ticks.map(format),
            },
        ],
        series: [
            {},
            ...lines.map((line, i) => {
                const stroke = resolved(element, line.colour);
                return {
                    stroke,
                    width: isFilled ? 0 : 1.5,
                    points: { show: false, filter: lonePoints, size: 4, fill: stroke },
                    fill: isFilled ? stroke : i === 0 ? `color-mix(in srgb, ${stroke} 8%, transparent)` : undefined,
                };
            }),
        ],
    };
}
