# Records of 1 KiB, sent at once and evenly to 12 partitions, and one consumer
name: capacity
topics: 1
partitionsPerTopic: 12
messageSize: 1024
keyDistributor: KEY_ROUND_ROBIN
producersPerTopic: 16
subscriptionsPerTopic: 1
consumerPerSubscription: 1
producerRate: 2020
warmupDurationMinutes: 0
testDurationMinutes: 0.5
clientConfig:
  linger.ms: 0
