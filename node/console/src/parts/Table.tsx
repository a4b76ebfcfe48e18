import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { count } from "../logic/format";

export interface Column<Row> {
    name: string;
    heading?: ComponentChildren;
    /** `number` aligns right, `wide` takes the spare width and wraps, `extra` is left out on a narrow screen. */
    class?: string;
    cell: (row: Row) => ComponentChildren;
}

interface Props<Row> {
    label: string;
    rows: Row[];
    id: (row: Row) => string | number;
    /** As a function, the columns may depend on the rows of the page. */
    columns: Column<Row>[] | ((shown: Row[]) => Column<Row>[]);
    rowsPerPage?: number;
    class?: string;
}

/** Draws one page of the rows, however many there are. */
export function Table<Row>({ rows, rowsPerPage = 25, ...props }: Props<Row>) {
    const [wanted, setPage] = useState(0);
    const page = Math.max(0, Math.min(wanted, Math.ceil(rows.length / rowsPerPage) - 1));
    const first = page * rowsPerPage;
    const shown = rows.slice(first, first + rowsPerPage);
    const columns = typeof props.columns === "function" ? props.columns(shown) : props.columns;
    return (
        <>
            <div class="scrolls">
                <table aria-label={props.label} class={props.class}>
                    <thead>
                        <tr>
                            {columns.map((column) => (
                                <th key={column.name} scope="col" class={column.class}>
                                    {column.heading ?? column.name}
                                </th>
                            ))}
                        </tr>
                    </thead>
                    <tbody>
                        {shown.map((row) => (
                            <tr key={props.id(row)}>
                                {columns.map((column) => (
                                    <td key={column.name} class={column.class}>
                                        {column.cell(row)}
                                    </td>
                                ))}
                            </tr>
                        ))}
                    </tbody>
                </table>
            </div>
            <Pager
                text={`${count(first + 1)}–${count(first + shown.length)} of ${count(rows.length)}`}
                onPrevious={page > 0 ? () => setPage(page - 1) : null}
                onNext={first + shown.length < rows.length ? () => setPage(page + 1) : null}
            />
        </>
    );
}

type Turn = (() => void) | null;

/** A button without a page is not disabled, because the keyboard's focus would be lost with it. */
export function Pager({
    text,
    onPrevious,
    onNext,
    words = ["Previous", "Next"],
}: {
    text?: string;
    onPrevious: Turn;
    onNext: Turn;
    words?: string[];
}) {
    if (!onPrevious && !onNext) return null;
    return (
        <div class="pager">
            <span>{text}</span>
            <button type="button" aria-disabled={!onPrevious} onClick={() => onPrevious?.()}>
                {words[0]}
            </button>
            <button type="button" aria-disabled={!onNext} onClick={() => onNext?.()}>
                {words[1]}
            </button>
        </div>
    );
}
