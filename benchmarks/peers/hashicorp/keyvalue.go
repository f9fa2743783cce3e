package main

import (
	"encoding/binary"
	"encoding/json"
	"io"

	"github.com/hashicorp/raft"
)

// keyValue is the replicated state machine. Each put increments the revision, which therefore counts the puts.
type keyValue struct {
	Revision int64
	Entries  map[string]entry
}

type entry struct {
	Value    string
	Revision int64
}

func newKeyValue() *keyValue {
	return &keyValue{Entries: map[string]entry{}}
}

// appendPut encodes a key and a value, each after its length.
func appendPut(data, key, value []byte) []byte {
	data = append(binary.AppendUvarint(data, uint64(len(key))), key...)
	return append(binary.AppendUvarint(data, uint64(len(value))), value...)
}

func readString(data []byte) (string, []byte) {
	length, start := binary.Uvarint(data)
	end := start + int(length)
	return string(data[start:end]), data[end:]
}

func (store *keyValue) Apply(committed *raft.Log) any {
	var key, value string
	for data := committed.Data; len(data) > 0; {
		key, data = readString(data)
		value, data = readString(data)
		store.Revision++
		store.Entries[key] = entry{value, store.Revision}
	}
	return store.Revision
}

func (store *keyValue) Snapshot() (raft.FSMSnapshot, error) {
	data, err := json.Marshal(store)
	return snapshot(data), err
}

func (store *keyValue) Restore(source io.ReadCloser) error {
	*store = *newKeyValue()
	return json.NewDecoder(source).Decode(store)
}

type snapshot []byte

func (data snapshot) Persist(sink raft.SnapshotSink) error {
	must(sink.Write(data))
	return sink.Close()
}

func (snapshot) Release() {}
