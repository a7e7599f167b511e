package main

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
)

// redis is one Redis server that syncs its append-only file before it responds. Snapshots and rewrites of
// that file are off, so that no fork disturbs a run.
type redis struct {
	addr          string
	auth          bool
	serverVersion string
}

func startRedis(ctx context.Context, s *servers, binary string, auth bool) (system, error) {
	addrs, err := freeAddrs(1)
	if err != nil {
		return nil, err
	}
	r := &redis{addr: addrs[0], auth: auth}
	args := []string{"--bind", "127.0.0.1", "--port", portOf(r.addr), "--dir", s.dir,
		"--appendonly", "yes", "--appendfsync", "always", "--save", "", "--auto-aof-rewrite-percentage", "0"}
	if auth {
		args = append(args, "--requirepass", password)
	}
	if err := s.start("redis", nil, binary, args...); err != nil {
		return nil, err
	}
	return r, s.await(ctx, func(ctx context.Context) error {
		c, err := r.dial(ctx)
		if err != nil {
			return err
		}
		info, err := c.call("INFO", "server")
		_, info, _ = bytes.Cut(info, []byte("redis_version:"))
		info, _, _ = bytes.Cut(info, []byte("\r\n"))
		r.serverVersion = string(info)
		return err
	})
}

func (r *redis) version() string { return r.serverVersion }

func (r *redis) dial(ctx context.Context) (redisConn, error) {
	socket, err := dial(ctx, r.addr)
	c := redisConn{socket}
	if err == nil && r.auth {
		_, err = c.call("AUTH", password)
	}
	return c, err
}

func (r *redis) create(ctx context.Context, name string) (queue, error) {
	c, err := r.dial(ctx)
	if err != nil {
		return nil, err
	}
	_, err = c.call("XGROUP", "CREATE", name, "workers", "0", "MKSTREAM")
	return &redisStream{ctx: ctx, redis: r, key: name, control: c}, err
}

// release deletes the stream, so that the next run reuses its memory.
func (r *redis) release(ctx context.Context, name string) error {
	c, err := r.dial(ctx)
	if err == nil {
		_, err = c.call("DEL", name)
	}
	return err
}

// A redisStream is a stream with the consumer group "workers".
type redisStream struct {
	ctx     context.Context
	redis   *redis
	key     string
	control redisConn
}

func (s *redisStream) consumable() (int64, error) { return s.control.integer("XLEN", s.key) }

func (s *redisStream) unacked() (int64, error) {
	return s.control.integer("XPENDING", s.key, "workers")
}

// producer pipelines one XADD for each payload.
func (s *redisStream) producer(int) (producer, error) {
	c, err := s.redis.dial(s.ctx)
	return func(payloads [][]byte) error {
		for _, payload := range payloads {
			c.command(1, "XADD", s.key, "*", "p")
			c.out = appendBulk(c.out, payload)
		}
		err := c.flush()
		for i := 0; i < len(payloads) && err == nil; i++ {
			err = c.reply(func([]byte) error { return nil })
		}
		return err
	}, err
}

func (s *redisStream) consumer(i int, l load) (consumer, error) {
	c, err := s.redis.dial(s.ctx)
	read := []string{"XREADGROUP", "GROUP", "workers", fmt.Sprint("worker", i), "COUNT", strconv.Itoa(l.batch),
		"BLOCK", fmt.Sprint(consumeWait.Milliseconds()), "STREAMS", s.key, ">"}
	var ids []byte
	return func(deliver func([]byte) error) error {
		c.command(0, read...)
		if err := c.flush(); err != nil {
			return err
		}
		// The response has the key, and then an id, a field name and a payload for each message.
		ids = ids[:0]
		values := 0
		err := c.reply(func(value []byte) error {
			position := values
			values++
			switch {
			case position%3 == 1:
				ids = appendBulk(ids, value)
			case position%3 == 0 && position > 0:
				return deliver(value)
			}
			return nil
		})
		count := values / 3
		if err != nil || count == 0 {
			return err
		}
		c.command(count, "XACK", s.key, "workers")
		c.bytes(ids)
		if err := c.flush(); err != nil {
			return err
		}
		return c.reply(func(value []byte) error {
			if acked, _ := strconv.Atoi(string(value)); acked != count {
				return fmt.Errorf("XACK acked %s of %d messages", value, count)
			}
			return nil
		})
	}, err
}

// A redisConn speaks RESP2.
type redisConn struct{ *conn }

// command appends a command, to which the caller appends the given number of further arguments.
func (c redisConn) command(further int, args ...string) {
	c.text("*")
	c.count(len(args) + further)
	for _, arg := range args {
		c.out = appendBulk(c.out, arg)
	}
}

func appendBulk[T string | []byte](out []byte, value T) []byte {
	out = strconv.AppendInt(append(out, '$'), int64(len(value)), 10)
	return append(append(append(out, "\r\n"...), value...), "\r\n"...)
}

// reply reads one response, and visits its strings and integers in order.
func (c redisConn) reply(visit func([]byte) error) error {
	for left := 1; left > 0; left-- {
		line, err := c.line()
		if err != nil {
			return err
		}
		if len(line) == 0 || line[0] == '-' {
			return fmt.Errorf("error response %q", line)
		}
		kind, value := line[0], line[1:]
		if kind == '*' || kind == '$' {
			n, err := strconv.Atoi(string(value))
			if err != nil {
				return err
			}
			if kind == '*' || n < 0 { // a negative length is a null
				left += max(n, 0)
				continue
			}
			if value, err = c.block(n); err != nil {
				return err
			}
		}
		if err := visit(value); err != nil {
			return err
		}
	}
	return nil
}

// call runs a command and returns the first value of its response.
func (c redisConn) call(args ...string) (first []byte, err error) {
	c.command(0, args...)
	if err := c.flush(); err != nil {
		return nil, err
	}
	err = c.reply(func(value []byte) error {
		if first == nil {
			first = bytes.Clone(value)
		}
		return nil
	})
	return first, err
}

func (c redisConn) integer(args ...string) (int64, error) {
	value, err := c.call(args...)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(string(value), 10, 64)
}
