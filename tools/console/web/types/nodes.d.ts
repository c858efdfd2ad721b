// Generated from src/api/nodes.rs by src/api/tests.rs. Do not edit.

/** While a peer's first response is pending, it has neither figures nor an error. */
export type NodeResult<Figures> = {
  id: number,
  /** A peer's figures are from an earlier poll, at most 15 s ago. */
  figures: Figures | null,
  error: string | null,
};

export type Nodes<Figures> = {
  /** The node that serves the page, those in its `corelog.console.peers`, and brokers that list themselves. */
  ids: Array<number>,
  /** The brokers that are up and not in `ids`. */
  unlisted: Array<number>,
  /** The requested nodes that are in `ids`. */
  nodes: Array<NodeResult<Figures>>,
};
