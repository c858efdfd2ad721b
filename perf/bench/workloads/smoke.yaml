# 1,000 records of 1 KiB a second for 15 seconds: does the cluster work?
name: smoke
topics: 1
partitionsPerTopic: 3
messageSize: 1024
useRandomizedPayloads: true
randomBytesRatio: 0.5
randomizedPayloadPoolSize: 1000
producersPerTopic: 1
subscriptionsPerTopic: 1
consumerPerSubscription: 1
producerRate: 1000
warmupDurationMinutes: 0.05
testDurationMinutes: 0.25
