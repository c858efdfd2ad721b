// Generated from src/api/session.rs by src/api/tests.rs. Do not edit.

export type ApiError = {
  code: ErrorCode,
  /** For the user. It may quote names, so it is text. */
  message: string,
  /** Kafka's exception, such as `TopicAuthorizationException`. */
  kafka?: string,
};

export type ErrorCode = "invalid" | "unauthenticated" | "denied" | "read_only" | "records_off" | "forbidden" | "not_found" | "conflict" | "busy" | "unavailable" | "in_doubt";

/** The body of every response with a status of 400 or more. */
export type ErrorResponse = {
  error: ApiError,
};

/** `SSL` is a client certificate. */
export type Mechanism = "PLAIN" | "SCRAM-SHA-256" | "SCRAM-SHA-512" | "OAUTHBEARER" | "SSL";

/** `GET session` returns it whether or not a user is signed in, and so does `DELETE session`. */
export type Session = {
  state: SessionState,
  /** Why the state is `unsupported` or `controller`. */
  notice: string | null,
  user: string | null,
  /** What the listener offers; the first is the default. Empty without sign-in. */
  mechanisms: Array<Mechanism>,
  /** It changes with every sign-in and sign-out. */
  csrfToken: string,
  /** False unless `corelog.console.changes` is true. */
  changesAllowed: boolean,
  /** Whether ACLs may restrict the user. If not, `GET permissions` is not needed. */
  hasAcls: boolean,
  nodeId: number,
  clusterId: string,
  version: string,
};

export type SessionState = "open" | "signed_out" | "signed_in" | "unsupported" | "controller";

export type SignIn = {
  mechanism: "SSL",
  pem: string,
} | {
  mechanism: "OAUTHBEARER",
  token: string,
} | {
  mechanism: Exclude<Mechanism, "OAUTHBEARER" | "SSL">,
  username: string,
  password: string,
};
