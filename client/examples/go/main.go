// This program uses the gRPC API, and retries writes so that they take effect once.
// docs/book/programming/go.md says how to generate its stubs and run it.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	pb "example/isotherm/v1"
)

var nodes []pb.KvClient

type timestamp struct {
	ts      uint64
	fetched time.Time
}

var cached atomic.Pointer[timestamp]

// recentTimestamp returns a timestamp of the cluster that is at most a second old.
func recentTimestamp(ctx context.Context, node pb.KvClient, renew bool) (uint64, error) {
	// The wall clock, because it also runs while the machine is suspended.
	now := time.Now().Round(0)
	if last := cached.Load(); last != nil && !renew && now.Sub(last.fetched).Abs() <= time.Second {
		return last.ts, nil
	}
	response, err := node.Timestamp(ctx, &pb.TimestampRequest{})
	if err != nil {
		return 0, err
	}
	cached.Store(&timestamp{response.Ts, now})
	return response.Ts, nil
}

// errorInfo returns the reason and metadata of an error of Isotherm; nil if the error comes from a library or a
// proxy.
func errorInfo(err error) *errdetails.ErrorInfo {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.Domain == "isotherm.v1" {
			return info
		}
	}
	return nil
}

// retryPause returns how long to wait after an error. An overloaded node asks for more than the usual pause.
func retryPause(err error) time.Duration {
	pause := 50 * time.Millisecond
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.RetryInfo); ok && info.GetRetryDelay().AsDuration() > pause {
			pause = info.GetRetryDelay().AsDuration()
		}
	}
	return pause
}

// errOutcomeUnknown says that the write may have been applied.
var errOutcomeUnknown = errors.New("the outcome of the write is unknown")

var retried = map[string]bool{"BUSY": true, "NO_QUORUM": true, "UNREACHABLE": true, "OUTCOME_UNKNOWN": true}

// write retries until there is a response, for up to a minute. All attempts have the same id, so the write
// takes effect once. After any error except errOutcomeUnknown it did not take effect.
func write(attempt func(ctx context.Context, node pb.KvClient, id []byte, since uint64) error) error {
	id := make([]byte, 16)
	if _, err := rand.Read(id); err != nil {
		return err
	}
	until := time.Now().Add(time.Minute)
	unknown := false
	var since uint64
	for n := 0; ; n++ {
		node := nodes[n%len(nodes)]
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		var err error
		// Once an attempt may have been applied, a newer timestamp could apply the write twice.
		if !unknown {
			since, err = recentTimestamp(ctx, node, n > 0)
		}
		sent := err == nil
		if sent {
			err = attempt(ctx, node, id, since)
		}
		cancel()
		if err == nil {
			return nil
		}
		info := errorInfo(err)
		expired := info.GetReason() == "REQUEST_EXPIRED"
		// If an earlier attempt has an unknown outcome, the refusal of a later one does not change that.
		unknown = unknown || (sent && !expired && info.GetMetadata()["applied"] != "no")
		retry := info == nil || retried[info.Reason] || (expired && !unknown)
		if !retry || time.Now().After(until) {
			if unknown {
				return fmt.Errorf("%w: %v", errOutcomeUnknown, err)
			}
			return err
		}
		time.Sleep(retryPause(err))
	}
}

func put(key, value string) (response *pb.PutResponse, err error) {
	err = write(func(ctx context.Context, node pb.KvClient, id []byte, since uint64) (err error) {
		request := &pb.PutRequest{Key: []byte(key), Value: []byte(value), RequestId: id, RequestSince: &since}
		response, err = node.Put(ctx, request)
		return err
	})
	return response, err
}

func increment(key string, amount int64) (response *pb.IncrementResponse, err error) {
	err = write(func(ctx context.Context, node pb.KvClient, id []byte, since uint64) (err error) {
		request := &pb.IncrementRequest{Key: []byte(key), Amount: amount, RequestId: id, RequestSince: &since}
		response, err = node.Increment(ctx, request)
		return err
	})
	return response, err
}

func compareAndSet(key, expected, value string) (response *pb.CompareAndSetResponse, err error) {
	err = write(func(ctx context.Context, node pb.KvClient, id []byte, since uint64) (err error) {
		request := &pb.CompareAndSetRequest{
			Key: []byte(key), Expected: []byte(expected), Value: []byte(value), RequestId: id, RequestSince: &since,
		}
		response, err = node.CompareAndSet(ctx, request)
		return err
	})
	return response, err
}

// errIncomplete says that another attempt can complete the batch.
var errIncomplete = errors.New("some writes of the batch failed, or have an unknown outcome")

// batch retries the whole batch while some of its writes failed for a temporary reason or have an unknown
// outcome.
func batch(writes []*pb.BatchWrite) (response *pb.BatchResponse, err error) {
	err = write(func(ctx context.Context, node pb.KvClient, id []byte, since uint64) (err error) {
		request := &pb.BatchRequest{Writes: writes, RequestId: id, RequestSince: &since}
		if response, err = node.Batch(ctx, request); err != nil {
			return err
		}
		for _, outcome := range response.Outcomes {
			failure := outcome.GetFailure()
			if failure != nil && retried[strings.TrimPrefix(failure.Reason.String(), "REASON_")] {
				return errIncomplete
			}
		}
		return nil
	})
	return response, err
}

func run(ctx context.Context) error {
	if _, err := put("greeting", "hello"); err != nil {
		return err
	}
	found, err := nodes[len(nodes)-1].Get(ctx, &pb.GetRequest{Key: []byte("greeting")})
	if err != nil {
		return err
	}
	fmt.Printf("get: %s\n", found.Value)

	var visits *pb.IncrementResponse
	for n := 0; n < 3; n++ {
		if visits, err = increment("visits", 1); err != nil {
			return err
		}
	}
	fmt.Println("visits:", visits.Value)

	lost, err := compareAndSet("greeting", "hi", "bye")
	if err != nil {
		return err
	}
	fmt.Printf("applied: %v current: %s\n", lost.Applied, lost.Current)

	var sales []*pb.BatchWrite
	for n := 1; n <= 5; n++ {
		sale := &pb.PutWrite{Key: []byte(fmt.Sprintf("sale/%d", n)), Value: []byte(fmt.Sprint(n * 10))}
		sales = append(sales, &pb.BatchWrite{Kind: &pb.BatchWrite_Put{Put: sale}})
	}
	done, err := batch(sales)
	if err != nil {
		return err
	}
	fmt.Println("batch complete:", done.Complete)

	pages, err := nodes[0].Scan(ctx, &pb.ScanRequest{StartKey: []byte("sale/"), EndKey: []byte("sale0"), RowsMax: 2})
	if err != nil {
		return err
	}
	for {
		page, err := pages.Recv()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		for _, row := range page.Rows {
			fmt.Printf("scan: %s=%s\n", row.Key, row.Value)
		}
	}

	parts, err := nodes[0].Aggregate(ctx, &pb.AggregateRequest{
		StartKey: []byte("sale/"), EndKey: []byte("sale0"), Figures: []string{"count", "sum"},
	})
	if err != nil {
		return err
	}
	complete := false
	for {
		message, err := parts.Recv()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		for _, group := range message.GetGroups().GetGroups() {
			for _, figure := range group.Figures {
				fmt.Printf("total: %s=%s\n", figure.Name, figure.GetDigits())
			}
		}
		complete = complete || message.GetTotals() != nil
	}
	fmt.Println("total complete:", complete)

	_, err = increment("greeting", 1)
	if info := errorInfo(err); info != nil {
		fmt.Println("refused:", info.Reason, "applied:", info.Metadata["applied"])
		return nil
	}
	return fmt.Errorf("incrementing a text should fail with details: %v", err)
}

func main() {
	for _, address := range os.Args[1:] {
		// Works with every version of the library. Newer ones also have grpc.NewClient and the package
		// credentials/insecure.
		connection, err := grpc.Dial(address, grpc.WithInsecure())
		if err != nil {
			log.Fatal(err)
		}
		nodes = append(nodes, pb.NewKvClient(connection))
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}
