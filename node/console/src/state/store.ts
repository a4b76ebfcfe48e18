import { useLayoutEffect, useState } from "preact/hooks";

/** One value that several components show. */
export class Store<T> {
    private readonly listeners = new Set<(value: T) => void>();

    constructor(public value: T) {}

    set(value: T) {
        this.value = value;
        for (const listener of this.listeners) listener(value);
    }

    /** Returns the function that ends the subscription. */
    subscribe(listener: (value: T) => void): () => void {
        this.listeners.add(listener);
        listener(this.value);
        return () => this.listeners.delete(listener);
    }
}

export function useStore<T>(store: Store<T>): T {
    const [value, setValue] = useState(store.value);
    useLayoutEffect(() => store.subscribe(setValue), [store]);
    return value;
}
