/** @import { Session } from "../../types/node.js" */
import { choice, field, useAction, useFields } from "../components/fields.js";
import { failure } from "../components/notice.js";
import { post } from "../lib/api.js";
import { button, form, h1, img, input, main, p, useLayoutEffect, useRef } from "../lib/view.js";

/** @param {{ session: Session }} props */
export function SignIn({ session }) {
  const [values, bind] = useFields({ mechanism: "", username: "", password: "", token: "" });
  const { isPending, error, run } = useAction();
  const element = useRef(/** @type {HTMLFormElement | null} */ (null));
  useLayoutEffect(() => {
    document.title = "Sign in · Corelog";
    element.current?.querySelector("input")?.focus();
  }, []);
  const mechanism = session.mechanisms.find((offered) => offered === values.mechanism) ?? session.mechanisms[0];
  const { username, password, token } = values;
  const signIn = () => post("session", mechanism === "OAUTHBEARER" ? { mechanism, token } : { mechanism, username, password });
  return main(
    { class: "centered" },
    form(
      {
        ref: element,
        class: "card sign-in stack",
        onSubmit: (event) => {
          event.preventDefault();
          run(signIn);
        },
      },
      h1({ class: "brand" }, img({ src: "logo.svg", alt: "" }), "Sign in to Corelog"),
      p({ class: "muted" }, "Use your Kafka credentials. You will see what your ACLs allow."),
      session.mechanisms.length > 1 &&
        field("Mechanism", choice({ ...bind("mechanism"), value: mechanism }, session.mechanisms.map((name) => [name, name]))),
      mechanism === "OAUTHBEARER"
        ? field("Token", input({ type: "password", required: true, autocomplete: "off", ...bind("token") }))
        : [
            field("User name", input({ type: "text", required: true, autocomplete: "username", autocapitalize: "off", ...bind("username") })),
            field("Password", input({ type: "password", required: true, autocomplete: "current-password", ...bind("password") })),
          ],
      error && failure(error),
      button({ class: "button primary", "aria-busy": isPending }, "Sign in"),
    ),
  );
}
