# 1,000 requests of 16 KiB a second for 5 minutes: tail latency
name: steady
topics: 1
partitionsPerTopic: 12
messageSize: 16384
useRandomizedPayloads: true
randomBytesRatio: 0.5
randomizedPayloadPoolSize: 1000
producersPerTopic: 2
subscriptionsPerTopic: 1
consumerPerSubscription: 2
producerRate: 1000
warmupDurationMinutes: 1
testDurationMinutes: 5
clientConfig:
  linger.ms: 0
