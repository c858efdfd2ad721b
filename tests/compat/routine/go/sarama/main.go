// Applications of IBM/sarama; see ../../README.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

func errorCode(err error) string {
	if code, ok := errors.AsType[sarama.KError](err); ok {
		return fmt.Sprintf("error code %d", int16(code))
	}
	return ""
}

// A SyncProducer requires this setting.
func producerConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	return config
}

func produce(app application) error {
	producer, err := sarama.NewSyncProducer(app.bootstrap, producerConfig())
	if err != nil {
		return err
	}
	for key := 0; ; key++ {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{
			Topic: app.topic, Key: sarama.StringEncoder(strconv.Itoa(key)), Value: sarama.StringEncoder("x"),
		})
		app.reportSend(err)
		time.Sleep(app.pause)
	}
}

// Handles the records that have arrived for one partition. An error ends the application.
type handler struct {
	handle func(sarama.ConsumerGroupSession, []*sarama.ConsumerMessage) error
	fail   context.CancelCauseFunc
}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for first := range claim.Messages() {
		batch := []*sarama.ConsumerMessage{first}
		for len(claim.Messages()) > 0 {
			batch = append(batch, <-claim.Messages())
		}
		if err := h.handle(session, batch); err != nil {
			h.fail(err)
			break
		}
		if session.Context().Err() != nil {
			break
		}
	}
	return nil
}

func join(app application, config *sarama.Config, handle func(sarama.ConsumerGroupSession, []*sarama.ConsumerMessage) error) error {
	group, err := sarama.NewConsumerGroup(app.bootstrap, app.name, config)
	if err != nil {
		return err
	}
	defer group.Close()
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	// Consume returns at each rebalance.
	for ctx.Err() == nil {
		if err := group.Consume(ctx, []string{app.topic}, handler{handle, fail}); err != nil {
			fail(err)
		}
	}
	return context.Cause(ctx)
}

func consume(app application) error {
	return join(app, sarama.NewConfig(), func(session sarama.ConsumerGroupSession, batch []*sarama.ConsumerMessage) error {
		session.MarkMessage(batch[len(batch)-1], "")
		app.progress(batch[0].Partition)
		return nil
	})
}

func copyRecords(app application) error {
	config := producerConfig()
	config.Producer.Transaction.ID = app.name
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Net.MaxOpenRequests = 1
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Offsets.AutoCommit.Enable = false
	producer, err := sarama.NewSyncProducer(app.bootstrap, config)
	if err != nil {
		return err
	}
	defer producer.Close()
	transact := func(batch []*sarama.ConsumerMessage) error {
		if err := producer.BeginTxn(); err != nil {
			return err
		}
		var copies []*sarama.ProducerMessage
		for _, record := range batch {
			copies = append(copies, &sarama.ProducerMessage{
				Topic: "output", Key: sarama.ByteEncoder(record.Key), Value: sarama.ByteEncoder(record.Value),
			})
		}
		if failed, ok := errors.AsType[sarama.ProducerErrors](producer.SendMessages(copies)); ok {
			return failed[0].Err
		}
		if err := producer.AddMessageToTxn(batch[len(batch)-1], app.name, nil); err != nil {
			return err
		}
		return producer.CommitTxn()
	}
	// The partitions share the producer, and must not use it after a failure.
	var turn sync.Mutex
	var failure error
	return join(app, config, func(_ sarama.ConsumerGroupSession, batch []*sarama.ConsumerMessage) error {
		turn.Lock()
		defer turn.Unlock()
		if failure == nil {
			failure = transact(batch)
		}
		if failure == nil {
			app.progress(batch[0].Partition)
			time.Sleep(app.pause)
		}
		return failure
	})
}
