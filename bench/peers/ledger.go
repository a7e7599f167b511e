package main

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// A payload is a JSON object of payloadSize bytes: a sequence number in hex, and random letters.
const (
	payloadSize = 1024
	numberStart = len(`{"n":"`)
	numberEnd   = numberStart + 16
)

var template = func() []byte {
	payload := []byte(`{"n":"0000000000000000","text":"`)
	for len(payload) < payloadSize-len(`"}`) {
		payload = append(payload, byte('a'+rand.IntN(26)))
	}
	return append(payload, `"}`...)
}()

// A ledger numbers the messages of a run and checks that each is received once, unchanged.
type ledger struct {
	mu        sync.Mutex
	sentAt    []time.Duration // since epoch, by sequence number
	latencies []time.Duration // by sequence number; 0 until the message is received
	received  int64
}

var epoch = time.Now()

// stamp gives the next sequence numbers to copies of the template that are about to be sent.
func (l *ledger) stamp(payloads [][]byte) {
	now := time.Since(epoch)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, payload := range payloads {
		var number [8]byte
		binary.BigEndian.PutUint64(number[:], uint64(len(l.sentAt)))
		hex.Encode(payload[numberStart:], number[:])
		l.sentAt = append(l.sentAt, now)
		l.latencies = append(l.latencies, 0)
	}
}

func (l *ledger) receive(payload []byte) error {
	now := time.Now()
	if len(payload) != payloadSize || !bytes.Equal(payload[:numberStart], template[:numberStart]) ||
		!bytes.Equal(payload[numberEnd:], template[numberEnd:]) {
		return fmt.Errorf("received a damaged message: %.60q", payload)
	}
	var number [8]byte
	_, err := hex.Decode(number[:], payload[numberStart:numberEnd])
	n := binary.BigEndian.Uint64(number[:])

	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err != nil || n >= uint64(len(l.sentAt)):
		return fmt.Errorf("received a message that was never sent: %.60q", payload)
	case l.latencies[n] != 0:
		return fmt.Errorf("received message %d twice", n)
	}
	l.latencies[n] = max(1, now.Sub(epoch)-l.sentAt[n])
	l.received++
	return nil
}

func (l *ledger) sent() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int64(len(l.sentAt))
}

// missing returns how many sent messages are not received yet.
func (l *ledger) missing() (int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int64(len(l.sentAt)) - l.received, nil
}
