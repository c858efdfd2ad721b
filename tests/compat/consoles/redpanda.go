// The calls of Redpanda Console, page by page, and all that is answered; see README.md.
package main

import (
	"context"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const topic, firstMs = "orders", 1_700_000_000_000

var (
	ctx    = context.Background()
	client *kgo.Client
	admin  *kadm.Client
	first  = kadm.TopicsSet{topic: {0: {}}}
	// Of these fields only whether they are there is printed.
	changing = []string{"ID", "TopicID", "MemberID", "Documentation", "TotalBytes", "UsableBytes"}
)

func main() {
	client = connect()
	admin = kadm.NewClient(client)
	overview()
	topics()
	messages()
	groups()
	security()
	changes()
}

func overview() {
	broker := must(admin.ApiVersions(ctx))[1]
	versions := broker.Raw()
	served := map[string][]int16{}
	for _, key := range versions.ApiKeys {
		served[fmt.Sprintf("%02d", key.ApiKey)] = []int16{key.MinVersion, key.MaxVersion}
	}
	show("ApiVersions")(served, nil)
	show("Metadata")(admin.Metadata(ctx))
	show("DescribeAllLogDirs")(admin.DescribeAllLogDirs(ctx, nil))
	show("ListGroups")(admin.ListGroups(ctx))
	show("DescribeConfigs of the broker")(configs(kmsg.ConfigResourceTypeBroker, "1"))
}

func topics() {
	kept := map[string]*string{"retention.ms": new("-1")}
	show("CreateTopics, validating")(admin.ValidateCreateTopics(ctx, 1, 3, nil, "wide", "no name"))
	show("CreateTopics")(must(admin.CreateTopic(ctx, 2, -1, kept, topic)).Configs, nil)
	show("CreateTopics again")(admin.CreateTopics(ctx, 2, -1, nil, topic))
	until(func() bool { ends, err := admin.ListEndOffsets(ctx, topic); return err == nil && ends.Error() == nil })
	show("Metadata of topics")(must(admin.Metadata(ctx, topic, "absent")).Topics, nil)
	show("DescribeConfigs of a topic")(configs(kmsg.ConfigResourceTypeTopic, topic))
	show("DescribeConfigs for the list")(configs(kmsg.ConfigResourceTypeTopic, topic, "cleanup.policy"))
	show("DescribeConfigs of no topic")(configs(kmsg.ConfigResourceTypeTopic, "absent"))
}

func messages() {
	record := func(partition int32, n int64) *kgo.Record {
		return &kgo.Record{Topic: topic, Partition: partition, Key: fmt.Append(nil, "key", n), Value: []byte("value"),
			Timestamp: time.UnixMilli(firstMs + n), Headers: []kgo.RecordHeader{{Key: "from", Value: []byte("console")}}}
	}
	for n := range int64(3) {
		show("Produce")(must(client.ProduceSync(ctx, record(0, n)).First()).Offset, nil)
	}
	producer := connect(kgo.TransactionalID("console"))
	defer producer.Close()
	must(0, producer.BeginTransaction())
	show("Produce in a transaction")(must(producer.ProduceSync(ctx, record(1, 3)).First()).Offset, producer.EndTransaction(ctx, kgo.TryCommit))
	start := kgo.NewOffset().AtStart()
	browser := connect(kgo.KeepControlRecords(), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: start.At(1), 1: start}}))
	defer browser.Close()
	show("Fetch")(poll(browser, 4), nil)
	show("ListStartOffsets")(admin.ListStartOffsets(ctx, topic))
	show("ListEndOffsets")(admin.ListEndOffsets(ctx, topic))
	show("ListOffsets by time")(admin.ListOffsetsAfterMilli(ctx, firstMs+1, topic))
	show("DescribeAllLogDirs of a topic")(admin.DescribeAllLogDirs(ctx, kadm.TopicsSet{topic: {0: {}, 1: {}, 9: {}}}))
}

func groups() {
	member := connect(kgo.ConsumerGroup("readers"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(), kgo.Balancers(kgo.RangeBalancer()))
	poll(member, 4)
	must(0, member.CommitRecords(ctx, &kgo.Record{Topic: topic, Offset: 1}))
	group("with a member", "readers")
	member.Close()
	group("without members", "readers")
	group("never heard of", "absent")
}

// The page of a group, and each of its buttons.
func group(title, id string) {
	show(title + ": ListGroups")(admin.ListGroups(ctx))
	show(title + ": DescribeGroups")(admin.DescribeGroups(ctx, id))
	show(title + ": OffsetCommit")(admin.CommitOffsets(ctx, id, kadm.Offsets{topic: {1: {Topic: topic, Partition: 1, At: 1, LeaderEpoch: -1}}}))
	show(title+": FetchManyOffsets")(admin.FetchManyOffsets(ctx, id, "other"), nil)
	show(title + ": OffsetDelete")(admin.DeleteOffsets(ctx, id, first))
	show(title + ": DeleteGroups")(admin.DeleteGroups(ctx, id, "other"))
}

func security() {
	acl := kadm.NewACLs().Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:ada").AllowHosts("*").Operations(kadm.OpRead)
	show("DescribeACLs")(admin.DescribeACLs(ctx, acl))
	show("CreateACLs")(admin.CreateACLs(ctx, acl))
	show("DeleteACLs")(admin.DeleteACLs(ctx, acl))
	show("DescribeUserSCRAMs")(admin.DescribeUserSCRAMs(ctx, "ada"))
	show("AlterUserSCRAMs")(admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "ada", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}}))
	until(func() bool { return len(must(admin.DescribeUserSCRAMs(ctx))) > 0 })
	show("DescribeUserSCRAMs of all")(admin.DescribeUserSCRAMs(ctx))
	show("AlterUserSCRAMs, deleting")(admin.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: "ada", Mechanism: kadm.ScramSha256}, {User: "bob", Mechanism: kadm.ScramSha512}}, nil))
	show("AlterClientQuotas")(admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("app")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 1000}}}}))
	until(func() bool { return len(must(admin.DescribeClientQuotas(ctx, false, nil))) > 0 })
	show("DescribeClientQuotas")(admin.DescribeClientQuotas(ctx, false, nil))
}

func changes() {
	set := func(key, value string) []kadm.AlterConfig { return []kadm.AlterConfig{{Name: key, Value: &value}} }
	show("AlterConfigs")(admin.AlterTopicConfigsState(ctx, append(set("retention.ms", "-1"), set("segment.ms", "3600000")...), topic))
	show("IncrementalAlterConfigs, wrong")(admin.AlterTopicConfigs(ctx, set("retention.ms", "long"), topic))
	show("IncrementalAlterConfigs of the broker")(admin.AlterBrokerConfigs(ctx, set("leader.replication.throttled.rate", "1000000"), 1))
	const throttled = "leader.replication.throttled.replicas"
	show("IncrementalAlterConfigs")(admin.AlterTopicConfigs(ctx, set(throttled, "0:1"), topic))
	until(func() bool {
		return *must(configs(kmsg.ConfigResourceTypeTopic, topic, throttled))[throttled].Value == "0:1"
	})
	show("the topic's configs then")(configs(kmsg.ConfigResourceTypeTopic, topic, throttled, "segment.ms"))
	show("the broker's configs then")(configs(kmsg.ConfigResourceTypeBroker, "1", "leader.replication.throttled.rate"))
	show("AlterPartitionAssignments")(admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{topic: {0: {1}, 1: {1, 2}, 9: nil}}))
	show("ListPartitionReassignments")(kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, client))
	show("DeleteRecords")(admin.DeleteRecords(ctx, kadm.Offsets{topic: {0: {Topic: topic, At: -1}, 1: {Topic: topic, Partition: 1, At: 9}}}))
	show("ValidateCreatePartitions")(admin.ValidateCreatePartitions(ctx, 1, topic))
	show("ValidateUpdatePartitions")(admin.ValidateUpdatePartitions(ctx, 1, topic))
	show("CreatePartitions")(admin.CreatePartitions(ctx, 1, topic))
	show("UpdatePartitions")(admin.UpdatePartitions(ctx, 5, topic, "absent"))
	show("DeleteTopics")(admin.DeleteTopics(ctx, topic, "absent"))
}

func configs(kind kmsg.ConfigResourceType, name string, keys ...string) (map[string]kmsg.DescribeConfigsResponseResourceConfig, error) {
	request := kmsg.DescribeConfigsRequest{IncludeSynonyms: true, IncludeDocumentation: true,
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name, ConfigNames: keys}}}
	resource := must(request.RequestWith(ctx, client)).Resources[0]
	if resource.ErrorCode != 0 {
		return nil, fmt.Errorf("%d %s", resource.ErrorCode, text(reflect.ValueOf(resource.ErrorMessage)))
	}
	all := map[string]kmsg.DescribeConfigsResponseResourceConfig{}
	for _, config := range resource.Configs {
		key := config.Name
		config.Name = ""
		all[key] = config
	}
	return all, nil
}

func poll(consumer *kgo.Client, count int) map[string]string {
	records := map[string]string{}
	for len(records) < count {
		fetches := consumer.PollFetches(ctx)
		for _, r := range must(fetches.Records(), fetches.Err()) {
			records[fmt.Sprint(r.Partition, "@", r.Offset)] = fmt.Sprintf("%q %q %q %v epoch %d", r.Key, r.Value, r.Headers, r.Attrs, r.LeaderEpoch)
		}
	}
	return records
}

func connect(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(os.Args[1]), kgo.ClientID("redpanda-console"), kgo.MetadataMinAge(20*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))...))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// A broker hears of a change a little after the controller has answered.
func until(holds func() bool) {
	for end := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			panic("waited in vain")
		}
	}
}

// Prints what a call gives, a map with a line for each key.
func show(title string) func(any, error) {
	return func(answer any, err error) {
		value := reflect.ValueOf(answer)
		lines := []string{text(value)}
		if value.Kind() == reflect.Map {
			lines = entries(value)
		}
		if err != nil {
			lines = append(lines, "error: "+err.Error())
		}
		fmt.Println(strings.Join(append([]string{title}, lines...), "\n  "))
	}
}

func entries(of reflect.Value) (lines []string) {
	for key, value := range of.Seq2() {
		lines = append(lines, text(key)+": "+text(value))
	}
	slices.Sort(lines)
	return lines
}

// All of a value but the fields that are zero.
func text(value reflect.Value) string {
	var parts []string
	switch value.Kind() {
	case reflect.Invalid:
		return "nil"
	case reflect.Pointer, reflect.Interface:
		return text(value.Elem())
	case reflect.Map:
		parts = entries(value)
	case reflect.Slice:
		for _, element := range value.Seq2() {
			parts = append(parts, text(element))
		}
	case reflect.Struct:
		for n := range value.NumField() {
			if name := value.Type().Field(n).Name; value.Field(n).IsZero() {
				continue
			} else if slices.Contains(changing, name) {
				parts = append(parts, name)
			} else {
				parts = append(parts, name+"="+text(value.Field(n)))
			}
		}
	default:
		// A member's id, which franz-go commits with its offsets.
		if value.Kind() == reflect.String && strings.HasPrefix(value.String(), "redpanda-console-") {
			return "MEMBER"
		}
		return fmt.Sprint(value)
	}
	return "{" + strings.Join(parts, ", ") + "}"
}
