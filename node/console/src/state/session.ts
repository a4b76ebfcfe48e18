import type { Viewer } from "../api/types";
import { saved } from "./page";
import { Store } from "./store";

interface Session {
    token: string | null;
    /** Null until a node has said who the viewer is. It stays when the token ends, so that the page can stay too. */
    viewer: Viewer | null;
    /** The node has answered 401. Nothing is asked until the viewer signs in. */
    mustSignIn: boolean;
}

/** The token lasts as long as the tab. It is no cookie, so no other site can make the browser send it. */
const savedToken = saved("sessionStorage", "raftkv.token");

export const session = new Store<Session>({ token: savedToken.read(), viewer: null, mustSignIn: false });

export function onSignedIn(token: string, viewer: Viewer) {
    savedToken.write(token);
    session.set({ token, viewer, mustSignIn: false });
}

/** A late refusal of an older token changes nothing. */
export function onUnauthenticated(token: string | null) {
    if (token !== session.value.token) return;
    savedToken.write(null);
    session.set({ ...session.value, mustSignIn: true });
}

/** The reload drops everything that the viewer has seen. */
export function signOut() {
    savedToken.write(null);
    location.reload();
}

export const mayMonitor = (viewer: Viewer | null) =>
    viewer !== null && (!viewer.authEnabled || viewer.roles.some((role) => ["root", "raftkv:operator", "raftkv:monitor"].includes(role)));
