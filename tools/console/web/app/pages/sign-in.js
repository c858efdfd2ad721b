/** @import { Session } from "../../types/session.js" */
import { choice, field, useAction, useFields } from "../components/fields.js";
import { failure, notice } from "../components/notice.js";
import { Failure, hasSessionEnded, post } from "../lib/api.js";
import { trimmed } from "../lib/text.js";
import { button, form, h1, img, input, main, p, useLayoutEffect, useRef } from "../lib/view.js";

const FILE_SIZE_MAX = 32 << 10;
const SESSION_ENDED = "Your session has ended. It timed out, your credentials changed or expired, the node restarted, or you signed out in another tab.";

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
  /** @param {HTMLFormElement} submitted */
  const signIn = async (submitted) => {
    if (mechanism === "SSL") return post("session", { mechanism, pem: await readFiles(submitted) });
    if (mechanism === "OAUTHBEARER") return post("session", { mechanism, token: trimmed(token) });
    const bare = trimmed(username) || username;
    // Spaces around a name are most likely pasted, but other tools can create a user that has them.
    return post("session", { mechanism, username: bare, password }).catch((thrown) => {
      if (bare === username || thrown.code !== "unauthenticated") throw thrown;
      return post("session", { mechanism, username, password });
    });
  };
  const credentials = () => {
    if (mechanism === "SSL") return certificateFields();
    if (mechanism === "OAUTHBEARER") return field("Token", input({ type: "password", required: true, autocomplete: "off", ...bind("token") }));
    return [
      field("User name", input({ type: "text", required: true, autocomplete: "username", autocapitalize: "off", ...bind("username") })),
      field("Password", input({ type: "password", required: true, autocomplete: "current-password", ...bind("password") })),
    ];
  };
  if (mechanism === "SSL" && !isSecureContext) {
    return main({ class: "centered" }, notice("warning", "Signing in with a certificate needs HTTPS (corelog.admin.tls) or a tunnel to localhost."));
  }
  return main(
    { class: "centered" },
    form(
      {
        ref: element,
        class: "card sign-in stack",
        onSubmit: (event) => {
          event.preventDefault();
          run(() => signIn(event.currentTarget));
        },
      },
      h1({ class: "brand" }, img({ src: "logo.svg", alt: "" }), "Sign in to Corelog"),
      p({ class: "muted" }, "Use your Kafka credentials. You will see what your ACLs allow."),
      hasSessionEnded && !error && notice("info", SESSION_ENDED),
      session.mechanisms.length > 1 &&
        field("Mechanism", choice({ ...bind("mechanism"), value: mechanism }, session.mechanisms.map((name) => [name, name]))),
      credentials(),
      error && failure(error),
      button({ class: "button primary", "aria-busy": isPending }, "Sign in"),
    ),
  );
}

function certificateFields() {
  return [
    field("Client certificate", input({ type: "file", required: true }), "In PEM, followed by any intermediate certificates."),
    field("Private key", input({ type: "file" }), "In PEM, unless it is in the certificate's file."),
    notice("info", "The key is sent to this node, which keeps it in memory until your session ends."),
  ];
}

/**
 * The text of the chosen files. A file that was chosen twice counts once.
 * @param {HTMLFormElement} element
 */
async function readFiles(element) {
  const files = [...element.querySelectorAll("input")].flatMap((control) => [...(control.files ?? [])]);
  const texts = files.map(async (file) => {
    const text = file.size <= FILE_SIZE_MAX ? await file.text().catch(() => "") : "";
    if (!text.includes("-----BEGIN ")) throw new Failure("invalid", `${file.name} is not a readable PEM file of at most 32 KiB.`);
    return text;
  });
  return [...new Set(await Promise.all(texts))].join("\n");
}
