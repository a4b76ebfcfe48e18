import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { session } from "../state/session";
import { useStore } from "../state/store";

/** What people type here is no prose, and no spelling service may see it. */
export const verbatim = { autocomplete: "off", autocapitalize: "off", spellcheck: false } as const;

export const Form = (props: { class?: string; onSubmit: () => void; children: ComponentChildren }) => (
    <form
        class={props.class}
        onSubmit={(event) => {
            event.preventDefault();
            props.onSubmit();
        }}
    >
        {props.children}
    </form>
);

/** One field and its button. It shows `value` again whenever that changes. */
export function Lookup(props: {
    label: string;
    hint: string;
    value: string;
    verb: string;
    onSubmit: (text: string) => void;
    children?: ComponentChildren;
}) {
    const [text, setText] = useState(props.value);
    useLayoutEffect(() => setText(props.value), [props.value]);
    return (
        <Form class="lookup" onSubmit={() => props.onSubmit(text)}>
            <input
                aria-label={props.label}
                placeholder={props.hint}
                value={text}
                onInput={(event) => setText(event.currentTarget.value)}
                {...verbatim}
            />
            <button type="submit">{props.verb}</button>
            {props.children}
        </Form>
    );
}

export function Choice<T extends string>(props: { label: string; value: T; options: Record<T, string>; onChange: (value: T) => void }) {
    return (
        <select aria-label={props.label} value={props.value} onChange={(event) => props.onChange(event.currentTarget.value as T)}>
            {Object.entries<string>(props.options).map(([value, text]) => (
                <option key={value} value={value}>
                    {text}
                </option>
            ))}
        </select>
    );
}

/** The browser keeps the focus inside, and closes it on Escape. It steps aside while the viewer signs in again. */
export function Dialog(props: { title: string; onClose: () => void; children: ComponentChildren }) {
    const [dialog, id] = [useRef<HTMLDialogElement>(null), useId()];
    const { mustSignIn } = useStore(session);
    useLayoutEffect(() => {
        if (mustSignIn) return;
        const element = dialog.current;
        element?.showModal();
        return () => element?.close();
    }, [mustSignIn]);
    return (
        <dialog ref={dialog} aria-labelledby={id} onCancel={props.onClose}>
            <h2 id={id}>{props.title}</h2>
            {props.children}
        </dialog>
    );
}
