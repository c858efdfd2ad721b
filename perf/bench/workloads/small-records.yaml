# 100,000 keyed records of 100 bytes a second for 2 minutes
name: small-records
topics: 1
partitionsPerTopic: 48
messageSize: 100
useRandomizedPayloads: true
randomBytesRatio: 0.5
randomizedPayloadPoolSize: 1000
producersPerTopic: 4
subscriptionsPerTopic: 1
consumerPerSubscription: 4
producerRate: 100000
warmupDurationMinutes: 1
testDurationMinutes: 2
keyDistributor: RANDOM_NANO
clientConfig:
  linger.ms: 1
