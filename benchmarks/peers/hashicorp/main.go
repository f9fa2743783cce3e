// Three members of hashicorp/raft in one process, with a key-value store. ../line-peer.ts describes the input and output.
package main

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb"
)

var (
	directory  = flag.String("directory", "", "where the members store their logs; in memory if empty")
	inFlight   = flag.Int("in-flight", 1, "the number of callers")
	keyCount   = flag.Int("keys", 1000, "the number of keys, which are written round-robin")
	valueBytes = flag.Int("value-bytes", 64, "the size of a value")
	packed     = flag.Bool("packed", false, "whether waiting puts share a log entry")
)

func main() {
	flag.Parse()
	members := startGroup()
	fmt.Println("ready")
	for {
		var workload string
		var count int64
		if _, err := fmt.Scanln(&workload, &count); err != nil {
			return
		}
		leader := awaitLeader(members)
		before, synced, started := leader.apply(nil), leader.logs.nanoseconds.Load(), time.Now()
		leader.putAll(count)
		elapsed := time.Since(started).Nanoseconds()
		share := 100 * float64(leader.logs.nanoseconds.Load()-synced) / float64(elapsed)
		fmt.Printf("ok %d %d %d %s-sync=%f\n", count, leader.apply(nil)-before, elapsed, workload, share)
	}
}

type member struct {
	*raft.Raft
	logs *timedLogs
}

// timedLogs adds up the time of appends, each of which is one synced transaction on disk.
type timedLogs struct {
	raft.LogStore
	nanoseconds atomic.Int64
}

func (logs *timedLogs) StoreLogs(entries []*raft.Log) error {
	started := time.Now()
	err := logs.LogStore.StoreLogs(entries)
	logs.nanoseconds.Add(time.Since(started).Nanoseconds())
	return err
}

func startGroup() (members []member) {
	var group raft.Configuration
	var transports []*raft.InmemTransport
	for _, name := range []string{"n1", "n2", "n3"} {
		address, transport := raft.NewInmemTransportWithTimeout(raft.ServerAddress(name), 10*time.Second)
		for _, other := range transports {
			other.Connect(address, transport)
			transport.Connect(other.LocalAddr(), other)
		}
		transports = append(transports, transport)
		group.Servers = append(group.Servers, raft.Server{ID: raft.ServerID(name), Address: address})
	}
	for _, transport := range transports {
		members = append(members, startMember(transport, group))
	}
	return members
}

func startMember(transport raft.Transport, group raft.Configuration) member {
	name := string(transport.LocalAddr())
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(name)
	config.LogOutput = io.Discard
	config.LeaderLeaseTimeout = config.HeartbeatTimeout
	// All puts in flight fit into one append. The default is 64.
	config.MaxAppendEntries = 512
	// Logs are compacted during a run, as Troupe's are. The default is to check every two minutes.
	config.SnapshotInterval = time.Second
	config.SnapshotThreshold = 65536
	if *packed {
		config.SnapshotThreshold, config.TrailingLogs = 4096, 1024
	}
	store, stable, snapshots := openStores(name)
	logs := &timedLogs{LogStore: store}
	if *directory != "" {
		store = must(raft.NewLogCache(2048, logs))
	}
	check(raft.BootstrapCluster(config, store, stable, snapshots, transport, group))
	return member{must(raft.NewRaft(config, newKeyValue(), store, stable, snapshots, transport)), logs}
}

func openStores(name string) (raft.LogStore, raft.StableStore, raft.SnapshotStore) {
	if *directory == "" {
		store := raft.NewInmemStore()
		return store, store, raft.NewInmemSnapshotStore()
	}
	folder := filepath.Join(*directory, name)
	check(os.Mkdir(folder, 0o700))
	store := must(boltdb.NewBoltStore(filepath.Join(folder, "raft.db")))
	return store, store, must(raft.NewFileSnapshotStore(folder, 1, io.Discard))
}

func awaitLeader(members []member) member {
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		for _, candidate := range members {
			if candidate.State() == raft.Leader {
				return candidate
			}
		}
	}
	panic("no leader was elected within 30 seconds")
}

// apply commits any number of encoded puts as one log entry, and returns the store's revision after them.
func (leader member) apply(puts []byte) int64 {
	future := leader.Apply(puts, 0)
	check(future.Error())
	return future.Response().(int64)
}

type request struct {
	key, value []byte
	revision   chan int64
}

// putAll returns when count puts are applied. Each caller waits for one put before it sends the next.
func (leader member) putAll(count int64) {
	keys := make([][]byte, *keyCount)
	for index := range keys {
		keys[index] = fmt.Append(nil, "key-", index)
	}
	value := bytes.Repeat([]byte("x"), *valueBytes)
	requests := make(chan request, *inFlight)
	defer close(requests)
	go leader.pack(requests)
	var sent atomic.Int64
	var callers sync.WaitGroup
	callers.Add(*inFlight)
	for caller := 0; caller < *inFlight; caller++ {
		go func() {
			defer callers.Done()
			revision := make(chan int64, 1)
			for n := sent.Add(1); n <= count; n = sent.Add(1) {
				key := keys[int(n)%len(keys)]
				if *packed {
					requests <- request{key, value, revision}
					<-revision
				} else {
					leader.apply(appendPut(newEntry(1), key, value))
				}
			}
		}()
	}
	callers.Wait()
}

// pack commits all waiting requests as one log entry, and repeats that until the channel is closed.
func (leader member) pack(requests chan request) {
	var batch []request
	for first := range requests {
		for batch = append(batch[:0], first); len(requests) > 0; {
			batch = append(batch, <-requests)
		}
		entry := newEntry(len(batch))
		for _, put := range batch {
			entry = appendPut(entry, put.key, put.value)
		}
		before := leader.apply(entry) - int64(len(batch))
		for index, put := range batch {
			put.revision <- before + int64(index) + 1
		}
	}
}

// newEntry returns an empty buffer with the capacity for that many puts.
func newEntry(puts int) []byte {
	return make([]byte, 0, puts*(*valueBytes+12))
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
