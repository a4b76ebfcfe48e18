import type { Operation } from "../../api/types";
import { Table } from "../../parts/Table";

/** The replicas that a drain or removal still has to move. */
export const Remaining = (props: { replicas: NonNullable<Operation["remaining"]>; rowsPerPage?: number }) => (
    <Table
        label="Replicas to move"
        rows={props.replicas}
        rowsPerPage={props.rowsPerPage}
        id={(replica) => replica.shard}
        columns={[
            { name: "Replica of", cell: ({ shard }) => (shard === 0 ? "Controller" : `Shard ${shard}`) },
            { name: "Moves to", cell: (replica) => replica.to ?? "Nowhere" },
            { name: "Waits for", class: "wide", cell: (replica) => replica.waitsFor ?? <span class="faint">Nothing</span> },
        ]}
    />
);
