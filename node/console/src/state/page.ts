// What the browser knows of this tab: its address, whether it is in view, and its colours.

import { useState } from "preact/hooks";
import { Store } from "./store";

export const hash = new Store(location.hash);

/** While this is true, the viewer is asked before the view or the page changes. */
export const hasUnsavedText = new Store(false);
addEventListener("beforeunload", (event) => {
    if (hasUnsavedText.value) event.preventDefault();
});
addEventListener("hashchange", () => {
    if (!hasUnsavedText.value || confirm("Your text is not saved. Discard it?")) hash.set(location.hash);
    else history.pushState(null, "", hash.value);
});

export function go(link: string) {
    location.hash = link;
}

/** Like `useState`, but the browser keeps the value with this entry of its history. `kept` selects what Back restores. */
export function useVisitState<T>(name: string, initial: T, kept: (value: T) => T = (value) => value) {
    const [value, setValue] = useState<T>(() => history.state?.[name] ?? initial);
    function set(next: T) {
        history.replaceState({ ...history.state, [name]: kept(next) }, "");
        setValue(next);
    }
    return [value, set] as const;
}

export const isVisible = new Store(!document.hidden);
document.addEventListener("visibilitychange", () => isVisible.set(!document.hidden));

/** A browser that is set to keep no data throws at each use of its storage. The console then forgets on reload. */
export function saved(storage: "localStorage" | "sessionStorage", name: string) {
    const use = <T>(action: (storage: Storage) => T) => {
        try {
            return action(window[storage]);
        } catch {
            return null;
        }
    };
    return {
        read: () => use((storage) => storage.getItem(name)),
        write: (value: string | null) => use((storage) => (value === null ? storage.removeItem(name) : storage.setItem(name, value))),
    };
}

const savedTheme = saved("localStorage", "raftkv.theme");
const system = matchMedia("(prefers-color-scheme: dark)");
const systemTheme = () => (system.matches ? "dark" : "light");

export const theme = new Store(savedTheme.read() ?? systemTheme());
theme.subscribe((value) => document.documentElement.setAttribute("data-theme", value));
system.addEventListener("change", () => theme.set(savedTheme.read() ?? systemTheme()));

/** Switching back to the system's theme follows the system again. */
export function switchTheme() {
    const other = theme.value === "dark" ? "light" : "dark";
    savedTheme.write(other === systemTheme() ? null : other);
    theme.set(other);
}
