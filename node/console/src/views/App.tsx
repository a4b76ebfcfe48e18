import { identify } from "../api/users";
import { Loaded } from "../parts/Loaded";
import { session } from "../state/session";
import { useStore } from "../state/store";
import { useLoad } from "../state/useLoad";
import { Frame } from "./Frame";
import { SignIn } from "./SignIn";

/** When a token ends, the console is only hidden, so that an edit survives the next sign-in. Another user gets a new console. */
export function App() {
    const { viewer, mustSignIn } = useStore(session);
    const identified = useLoad("viewer", identify, 30_000);
    return (
        <>
            {mustSignIn && <SignIn />}
            <div hidden={mustSignIn}>
                {viewer ? <Frame key={viewer.user} viewer={viewer} /> : <Loaded of={identified}>{() => null}</Loaded>}
            </div>
        </>
    );
}
