import { useState } from "preact/hooks";
import { mergeDown } from "../../api/cluster";
import { Dialog, Form } from "../../parts/Controls";
import { DryRun } from "../operations/DryRun";

/** Asks how many shards should be left, and then shows the dry run. */
export function MergeDown({ shards, onClose }: { shards: number; onClose: () => void }) {
    const [typed, setTyped] = useState(`${Math.max(2, Math.ceil(shards / 2))}`);
    const [count, setCount] = useState<number | null>(null);
    return count === null ? (
        <Dialog title="Merge down" onClose={onClose}>
            <Form class="stack" onSubmit={() => setCount(Number(typed))}>
                <label>
                    Shards to keep, of {shards}
                    <input
                        type="number"
                        required
                        min={2}
                        max={shards - 1}
                        value={typed}
                        onInput={(event) => setTyped(event.currentTarget.value)}
                    />
                </label>
                <div class="actions end">
                    <button type="button" onClick={onClose}>
                        Close
                    </button>
                    <button type="submit" class="primary">
                        Show the plan
                    </button>
                </div>
            </Form>
        </Dialog>
    ) : (
        <DryRun
            title={`Merge down to ${count} shards`}
            effect="The neighbours with the narrowest ranges merge first. You can cancel the merges that are still to come."
            change={mergeDown(count)}
            onClose={onClose}
        />
    );
}
