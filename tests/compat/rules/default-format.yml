# No rules: every attribute in the default format, less some beans and attributes.
blacklistObjectNames:
  - "kafka.network:type=RequestMetrics,name=*QueueTimeMs,*"
  - "corelog.*:*"
excludeObjectNameAttributes:
  "kafka.server:name=BytesInPerSec,type=BrokerTopicMetrics": [MeanRate, Count]
