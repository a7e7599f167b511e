package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

var natsNodes = []string{"n0", "n1", "n2"}

// nats is a JetStream cluster that syncs every write.
type nats struct {
	servers       *servers
	addrs         []string
	auth          bool
	serverVersion string
}

func startNATS(ctx context.Context, s *servers, binary string, auth bool) (system, error) {
	addrs, err := freeAddrs(2 * len(natsNodes))
	if err != nil {
		return nil, err
	}
	n := &nats{servers: s, addrs: addrs[:len(natsNodes)], auth: auth}
	routes := addrs[len(natsNodes):]
	for i, id := range natsNodes {
		config := fmt.Sprintf(`server_name: %s
listen: %q
jetstream { store_dir: %q, sync_interval: always }
cluster { name: peers, listen: %q, routes: ["nats://%s"] }
`, id, n.addrs[i], filepath.Join(s.dir, id), routes[i], strings.Join(routes, `", "nats://`))
		if auth {
			config += fmt.Sprintf("authorization { user: %q, password: %q }\n", username, password)
		}
		file := filepath.Join(s.dir, id+".conf")
		if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
			return nil, err
		}
		if err := s.start(id, nil, binary, "-c", file); err != nil {
			return nil, err
		}
	}
	return n, s.await(ctx, func(ctx context.Context) error {
		for _, addr := range n.addrs {
			c, err := dialNATS(ctx, addr, auth)
			if err != nil {
				return err
			}
			n.serverVersion = c.version
		}
		return nil
	})
}

func (n *nats) version() string { return n.serverVersion }

// natsInfo is what the driver needs from the description of a stream or a consumer.
type natsInfo struct {
	Cluster struct {
		Leader   string
		Replicas []struct{} // the followers
	}
	State      struct{ Messages int64 }
	AckPending int64 `json:"num_ack_pending"`
}

func (n *nats) create(ctx context.Context, name string) (queue, error) {
	s := &jetStream{ctx: ctx, nats: n, name: name}
	if err := n.servers.await(ctx, s.declare); err != nil {
		return nil, err
	}
	if err := n.servers.await(ctx, s.probe); err != nil {
		return nil, err
	}
	var err error
	s.control, err = s.dial(0)
	return s, err
}

// release deletes the stream, whose Raft groups would keep sending heartbeats.
func (n *nats) release(ctx context.Context, name string) error {
	c, err := dialNATS(ctx, n.addrs[0], n.auth)
	if err != nil {
		return err
	}
	return c.api("STREAM.DELETE."+name, "", new(natsInfo))
}

// A jetStream is a stream with the durable pull consumer "workers".
type jetStream struct {
	ctx     context.Context
	nats    *nats
	name    string
	leader  int
	control *natsConn
}

// declare creates the stream and its consumer unless they exist, and finds the stream's leader.
func (s *jetStream) declare(ctx context.Context) error {
	c, err := dialNATS(ctx, s.nats.addrs[0], s.nats.auth)
	if err != nil {
		return err
	}
	var info natsInfo
	stream := fmt.Sprintf(`{"name":%q,"subjects":[%[1]q],"storage":"file","num_replicas":%d}`, s.name, len(natsNodes))
	if err := c.api("STREAM.CREATE."+s.name, stream, &info); err != nil {
		return err
	}
	consumer := fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"workers","ack_policy":"explicit","max_ack_pending":-1}}`, s.name)
	if err := c.api("CONSUMER.CREATE."+s.name+".workers", consumer, &info); err != nil {
		return err
	}
	if err := c.api("STREAM.INFO."+s.name, "", &info); err != nil {
		return err
	}
	if s.leader = slices.Index(natsNodes, info.Cluster.Leader); s.leader < 0 || len(info.Cluster.Replicas) != len(natsNodes)-1 {
		return fmt.Errorf("the stream has the leader %q and %d followers", info.Cluster.Leader, len(info.Cluster.Replicas))
	}
	return nil
}

// probe checks that every node routes publishes and pulls, with a publish that the stream rejects and a
// pull that does not wait.
func (s *jetStream) probe(ctx context.Context) error {
	const headers = "NATS/1.0\r\nNats-Expected-Stream: none\r\n\r\n"
	for _, addr := range s.nats.addrs {
		c, err := dialNATS(ctx, addr, s.nats.auth)
		if err != nil {
			return err
		}
		c.text(fmt.Sprintf("HPUB %s %s %d %[3]d\r\n%s\r\n", s.name, c.inbox, len(headers), headers))
		if _, err := c.exchange(); err != nil {
			return err
		}
		c.publish(s.pullSubject(), []byte(`{"no_wait":true}`), true)
		if _, err := c.exchange(); err != errNoMore {
			return cmp.Or(err, errors.New("the new stream has a message"))
		}
	}
	return nil
}

func (s *jetStream) pullSubject() []byte {
	return []byte("$JS.API.CONSUMER.MSG.NEXT." + s.name + ".workers")
}

// dial counts the nodes from the stream's leader, so that a single connection has the shortest path.
func (s *jetStream) dial(i int) (*natsConn, error) {
	return dialNATS(s.ctx, s.nats.addrs[(s.leader+i)%len(s.nats.addrs)], s.nats.auth)
}

func (s *jetStream) consumable() (int64, error) {
	var info natsInfo
	err := s.control.api("STREAM.INFO."+s.name, "", &info)
	return info.State.Messages, err
}

func (s *jetStream) unacked() (int64, error) {
	var info natsInfo
	err := s.control.api("CONSUMER.INFO."+s.name+".workers", "", &info)
	return info.AckPending, err
}

// producer pipelines one publish for each payload.
func (s *jetStream) producer(i int) (producer, error) {
	c, err := s.dial(i)
	subject := []byte(s.name)
	return func(payloads [][]byte) error {
		for _, payload := range payloads {
			c.publish(subject, payload, true)
		}
		if err := c.flush(); err != nil {
			return err
		}
		for range payloads {
			response, err := c.next()
			if err != nil {
				return err
			}
			if bytes.Contains(response, []byte(`"error":`)) {
				return errors.New(string(response))
			}
		}
		return nil
	}, err
}

// consumer acks each message of a batch, and waits for the confirmation of the last ack.
func (s *jetStream) consumer(i int, l load) (consumer, error) {
	c, err := s.dial(i)
	subject := s.pullSubject()
	// With both no_wait and expires, a pull waits for the first message but not for a full batch.
	pull := fmt.Appendf(nil, `{"batch":%d,"expires":%d,"no_wait":%t}`, l.batch, consumeWait, l.batch > 1)
	acks := make([][]byte, l.batch)
	return func(deliver func([]byte) error) error {
		c.publish(subject, pull, true)
		if err := c.flush(); err != nil {
			return err
		}
		count := 0
		for ; count < l.batch; count++ {
			payload, err := c.next()
			if err == errNoMore {
				break
			}
			if err != nil {
				return err
			}
			if err := deliver(payload); err != nil {
				return err
			}
			acks[count] = append(acks[count][:0], c.reply...)
		}
		if count == 0 {
			return nil
		}
		for j, ack := range acks[:count] {
			c.publish(ack, nil, j == count-1)
		}
		confirmation, err := c.exchange()
		if err == nil && len(confirmation) > 0 {
			return fmt.Errorf("expected the confirmation of an ack, got %.60q", confirmation)
		}
		return err
	}, err
}
