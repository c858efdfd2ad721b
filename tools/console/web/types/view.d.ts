import type { VNode } from "preact";

/** What an element may contain. Unlike Preact's own type it has no plain objects, which would be taken for attributes. */
export type Child = VNode<any> | string | number | boolean | null | undefined | Child[];
