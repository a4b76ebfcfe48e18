// The few shapes that all views are made of.

import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import type { Label } from "../logic/words";

type Parent = { children?: ComponentChildren };

/** `title` is also the tab's title. `heading` replaces it on the page. */
export function Heading(
    props: Parent & { title: string; heading?: ComponentChildren; above?: ComponentChildren; below?: ComponentChildren },
) {
    useEffect(() => {
        document.title = `${props.title} · RaftKv`;
    }, [props.title]);
    return (
        <header class="heading">
            <div>
                {props.above && <div class="above">{props.above}</div>}
                <h1>{props.heading ?? props.title}</h1>
                {props.below && <p class="below">{props.below}</p>}
            </div>
            {props.children && <div class="actions">{props.children}</div>}
        </header>
    );
}

export function Card(props: Parent & { title?: string; tools?: ComponentChildren }) {
    return (
        <section class="card" aria-label={props.title}>
            {props.title && (
                <header>
                    <h2>{props.title}</h2>
                    {props.tools && <div class="actions">{props.tools}</div>}
                </header>
            )}
            {props.children}
        </section>
    );
}

/** A word with a coloured mark. The mark's shape differs too, for those who do not see the colour. */
export const Status = ({ text, tone }: Label) => <span class={`status ${tone}`}>{text}</span>;

export const Empty = (props: Parent & { title: string }) => (
    <div class="empty">
        <strong>{props.title}</strong>
        {props.children && <p>{props.children}</p>}
    </div>
);

export const Notice = (props: Parent & { tone: "warning" | "problem" | "plain"; title: string }) => (
    <div class={`notice ${props.tone}`} role={props.tone === "plain" ? "status" : "alert"}>
        <strong>{props.title}</strong> {props.children}
    </div>
);

export const Facts = (props: Parent) => <dl class="facts">{props.children}</dl>;

export const Fact = (props: Parent & { name: string; isLong?: boolean }) => (
    <div class={props.isLong ? "long" : undefined}>
        <dt>{props.name}</dt>
        <dd>{props.children}</dd>
    </div>
);

export const Why = ({ sentences = [] }: { sentences?: string[] }) => (
    <Card title="Explanation">
        <ul class="why">
            {sentences.map((sentence) => (
                <li key={sentence}>{sentence}</li>
            ))}
        </ul>
    </Card>
);

/** A part of a whole, from 0 to 1. The figure beside it says the same to a screen reader. */
export const Meter = ({ part, isAlarming }: { part: number; isAlarming?: boolean }) => (
    <span class={isAlarming ? "meter problem" : "meter"} aria-hidden="true">
        <span style={{ width: `${100 * Math.min(1, Math.max(0, part))}%` }} />
    </span>
);
