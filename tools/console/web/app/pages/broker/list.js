// All brokers, with the reassignments between them and their disks.

import { page } from "../../components/layout.js";
import { exceptDenied, loaded, warnings } from "../../components/notice.js";
import { mayOnCluster } from "../../lib/permissions.js";
import { useGet } from "../../lib/poll.js";
import { h } from "../../lib/view.js";
import { Brokers, disks } from "../overview/brokers.js";
import { Reassignments } from "./reassignments.js";

export function BrokerList() {
  return page(
    { title: "Brokers" },
    loaded(useGet("overview", { limit: 0 }), ({ brokers, warnings: missing }) => [
      warnings(exceptDenied(missing)),
      h(Brokers, { brokers }),
      mayOnCluster("DESCRIBE") && [h(Reassignments, { broker: undefined }), disks(brokers)],
    ]),
  );
}
