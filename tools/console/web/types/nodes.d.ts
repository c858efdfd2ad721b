// The figures of several nodes. Every route under `node/` takes `nodes=all` or `nodes=ID`, and then returns `Nodes`.

/** While a peer's first response is pending, it has neither figures nor an error. */
export interface NodeResult<Figures> {
  id: number;
  /** A peer's figures are from an earlier poll, at most 15 s ago. */
  figures: Figures | null;
  error: string | null;
}

export interface Nodes<Figures> {
  /** The node that serves the page, and those in its `corelog.console.peers`. */
  ids: number[];
  /** The brokers that are up and not in `ids`. */
  unlisted: number[];
  /** The requested nodes that are in `ids`. */
  nodes: NodeResult<Figures>[];
}

/** `GET node/lag?group=ID`: the lag while the node coordinated the group, over the topics that the user may describe. Needs Describe on the group. */
export interface LagHistory {
  /** Zero if the node records none. */
  intervalMs: number;
  /** Oldest first. The lag is null where a partition was unavailable. */
  points: [time: number, lag: number | null][];
}
