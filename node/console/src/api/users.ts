import { onSignedIn, session } from "../state/session";
import { json, unless } from "./http";
import type { Right, Viewer } from "./types";

export async function identify(signal: AbortSignal) {
    const viewer = await json<Viewer>("whoami", { signal });
    session.set({ ...session.value, viewer, mustSignIn: viewer.authEnabled && viewer.user === null });
}

export async function signInWithToken(token: string) {
    onSignedIn(token, await json<Viewer>("whoami", { token }));
}

export async function signInWithPassword(name: string, password: string) {
    const { token } = await json<{ token: string }>("login", { method: "POST", body: JSON.stringify({ name, password }), token: null });
    await signInWithToken(token);
}

const maxRoles = 20;

/** The keys that the viewer's own roles may read. Built-in roles are not stored, and name no keys. */
export async function readableKeys(viewer: Viewer, signal: AbortSignal): Promise<Right[]> {
    const names = viewer.roles.filter((role) => !role.startsWith("raftkv:")).slice(0, maxRoles);
    const read = (name: string) => unless("no-such-role", json<{ keys: Right[] }>(`admin/roles/${encodeURIComponent(name)}`, { signal }));
    const roles = await Promise.all(names.map(read));
    return roles.flatMap((role) => role?.keys ?? []).filter((right) => right.access !== "write");
}
