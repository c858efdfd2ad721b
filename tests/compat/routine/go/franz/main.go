// Applications of franz-go; see ../../README.md.
package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

var ctx = context.Background()

func errorCode(err error) string {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code.Message
	}
	return ""
}

func produce(app application) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(app.bootstrap...))
	if err != nil {
		return err
	}
	for key := 0; ; key++ {
		record := &kgo.Record{Topic: app.topic, Key: []byte(strconv.Itoa(key)), Value: []byte("x")}
		app.reportSend(client.ProduceSync(ctx, record).FirstErr())
		time.Sleep(app.pause)
	}
}

func member(app application) []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(app.bootstrap...), kgo.ConsumerGroup(app.name), kgo.ConsumeTopics(app.topic)}
}

func records(app application, fetches kgo.Fetches) []*kgo.Record {
	fetches.EachError(func(_ string, _ int32, err error) { app.report(err) })
	return fetches.Records()
}

func consume(app application) error {
	client, err := kgo.NewClient(member(app)...)
	if err != nil {
		return err
	}
	for {
		for _, record := range records(app, client.PollFetches(ctx)) {
			app.progress(record.Partition)
		}
	}
}

func copyRecords(app application) error {
	options := append(member(app), kgo.TransactionalID(app.name), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	session, err := kgo.NewGroupTransactSession(options...)
	if err != nil {
		return err
	}
	defer session.Close()
	for {
		batch := records(app, session.PollFetches(ctx))
		if len(batch) == 0 {
			continue
		}
		if err := session.Begin(); err != nil {
			return err
		}
		var copies []*kgo.Record
		for _, record := range batch {
			copies = append(copies, &kgo.Record{Topic: "output", Key: record.Key, Value: record.Value})
		}
		if err := session.ProduceSync(ctx, copies...).FirstErr(); err != nil {
			return err
		}
		isCommitted, err := session.End(ctx, kgo.TryCommit)
		if err != nil {
			return err
		}
		if !isCommitted {
			app.report(errors.New("transaction aborted"))
			continue
		}
		for _, record := range batch {
			app.progress(record.Partition)
		}
		time.Sleep(app.pause)
	}
}
