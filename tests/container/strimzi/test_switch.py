"""spec.kafka.image goes from Apache Kafka to the image and back. Kafka ignores corelog.failover."""

from .case import FAST_FAILOVER, THREE_COMBINED, StrimziCase
from .resource import Spec


class Switch(StrimziCase):
    def test_volumes_of_kafka_go_to_the_image_and_back_under_load(self):
        # That Kafka settles also shows that the model's comparison of configs is not too strict.
        self.deploy(Spec(THREE_COMBINED, ("data-0", "data-1"), has_racks=True, image="kafka", config=FAST_FAILOVER))
        with self.load():
            for image, days in [("corelog", 2), ("kafka", 3)]:
                self.spec.config = FAST_FAILOVER | {"log.retention.ms": days * 86_400_000}
                self.assert_updates_dynamically()
                self.spec.image = image
                self.assert_rolls()
        for pod in self.pods.values():
            pod.kill()
            self.assertEqual({(it.stat().st_uid, it.stat().st_gid) for it in self.files(pod, "**/*")}, {(1001, 0)})
