import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { signInWithPassword, signInWithToken } from "../api/users";
import { sentence } from "../logic/format";
import { Form, verbatim } from "../parts/Controls";
import { Notice } from "../parts/Page";
import { session } from "../state/session";
import { useChange } from "../state/useChange";

export function SignIn() {
    const [name, setName] = useState(session.value.viewer?.user ?? "");
    const [secret, setSecret] = useState("");
    const [byToken, setByToken] = useState(false);
    const { run, isBusy, error } = useChange();
    const box = useRef<HTMLElement>(null);
    useLayoutEffect(() => box.current?.querySelector("input")?.focus(), [byToken]);

    function switchKind() {
        setByToken(!byToken);
        setSecret("");
    }

    return (
        <main class="sign-in" ref={box}>
            <img src="icon.svg" alt="" width={40} height={40} />
            <h1>Sign in to RaftKv</h1>
            <Form
                class="card stack"
                onSubmit={() => run(() => (byToken ? signInWithToken(secret.trim()) : signInWithPassword(name, secret)))}
            >
                {error ? (
                    <Notice tone="problem" title="You are not signed in.">
                        {sentence(error.problem.detail ?? error.message)}
                    </Notice>
                ) : (
                    session.value.token && (
                        <Notice tone="plain" title="Your session has ended.">
                            Sign in to continue where you were.
                        </Notice>
                    )
                )}
                {!byToken && (
                    <label>
                        User
                        <input
                            required
                            value={name}
                            onInput={(event) => setName(event.currentTarget.value)}
                            {...verbatim}
                            autocomplete="username"
                        />
                    </label>
                )}
                <label>
                    {byToken ? "Token" : "Password"}
                    <input
                        required
                        type="password"
                        autocomplete={byToken ? "off" : "current-password"}
                        pattern={byToken ? "\\s*[!-~]+\\s*" : undefined}
                        value={secret}
                        onInput={(event) => setSecret(event.currentTarget.value)}
                    />
                </label>
                <button type="submit" class="primary" aria-disabled={isBusy}>
                    {isBusy ? "Signing in…" : "Sign in"}
                </button>
            </Form>
            <button type="button" class="quiet" onClick={switchKind}>
                {byToken ? "Use a password instead" : "Use a token instead"}
            </button>
            {!isSecureContext && <p class="faint">This connection has no TLS. Whoever taps it can read what you type.</p>}
        </main>
    );
}
