package httpapi

import "slices"

// guess is a group of query parameters that users of other queues try, and that Narad does not
// have. Ignoring one would do something else than was asked for, so it is rejected (BODY-11).
type guess struct {
	ops      []string // of the routes; nil = every route that changes something
	stems    string   // as stemOf gives them, with spaces between them
	harmless string   // values that ask for what the route does anyway, likewise
	advice   string   // what to use instead
}

// Values of a boolean parameter.
const (
	valuesOff = "false 0 no off"
	valuesOn  = "true 1 yes on"
)

// Stems and advice that several rows share.
const (
	stemsDelay   = "delay deliverat deliverafter deliverydelay notbefore visibleat runat scheduleat scheduledat schedule"
	stemsNack    = "nack nak negative unack noack keep reject requeue release abandon redeliver retry fail failed"
	stemsExtend  = "extend renew touch heartbeat keepalive"
	stemsLease   = "visibilitytimeout visibility vt lease leasetime leasetimeout leaseduration lockduration ackdeadline ackwait ttr"
	stemsDead    = "deadletter deadletterqueue deadletterexchange dlq dlx maxreceivecount maxretries maxattempts maxdeliveries"
	stemsFilter  = "filter selector where key routingkey messagegroupid"
	stemsTopic   = "partitions retention maxage ttl messagettl visibilitytimeout visibility replicas replicationfactor mininsync schema maxinflightperpartition maxackedaheadperpartition retrybackoff backoff"
	adviceLease  = "give lease a duration such as 2m, on a consume or on POST /v1/topics/{topic}/extend; the default is the topic's visibility_timeout_ms, and POST /v1/topics/{topic}/nack ends a lease"
	adviceDead   = "dead letters are topic settings: put max_deliveries, and optionally dead_letter_topic, in the JSON body that creates or alters the topic"
	adviceNack   = "to give a message back, use POST /v1/topics/{topic}/nack"
	adviceExtend = "to restart a lease, use POST /v1/topics/{topic}/extend"
	adviceAck    = "to remove a message for good, use POST /v1/topics/{topic}/ack"
	adviceBody   = "this route takes its settings in the JSON body"
)

// guesses is the table. The first row with the route and the stem decides.
var guesses = [...]guess{
	{[]string{"attach child"}, "dryrun", valuesOff, `for a remote child, put "dry_run":true in the JSON body; a local attach has no dry run`},
	{[]string{"consume"}, "dryrun peek browse", valuesOff, "a consume leases messages; to look without a lease, use GET /v1/topics/{topic}/messages"},
	{nil, "dryrun validateonly validate simulate preview noop whatif checkonly", valuesOff, "this route has no dry run, and nothing was done; leave the parameter out to do it for real"},

	{[]string{"produce"}, stemsDelay, valuesOff, "use delay_ms in each message of a batch; a single produce takes delay with a duration such as 5m, or deliver_at with a time"},
	{[]string{"produce"}, "ttl messagettl timetolive expiration expiry expire expires expiresin expiresat retention", valuesOff, "use ttl with a duration such as 10m on a single produce, or ttl_ms in each message of a batch"},
	{[]string{"produce"}, "priority pri", valuesOff, "there are no priorities; use one topic for each"},
	{[]string{"produce"}, "messagededuplicationid deduplicationid dedupid dedupeid dedupkey dedupekey deduplicationkey dedup dedupe idempotencyid idempotent", valuesOff,
		"to have duplicates dropped, use the Idempotency-Key header, or idempotency_key in each message of a batch"},
	{[]string{"produce"}, "messagegroupid groupid routingkey partitionkey orderingkey messagekey", "", "use key, which keeps messages in one partition"},
	{[]string{"produce"}, "headers attributes messageattributes", "", `send each header as Narad-Header-<Name>, or put "headers" in each message of a batch`},
	{[]string{"produce"}, "encoding payloadencoding keyencoding compression", "none identity json utf8 utf-8",
		"the body is stored byte for byte; compress it with Content-Encoding, or use payload_encoding in each message of a batch"},
	{[]string{"produce"}, "commit wait", valuesOff, "to wait until consumers can get the message, use committed=true"},
	{[]string{"produce", "consume"}, stemsLease, "", adviceLease},
	{[]string{"produce", "consume", "ack", "nack", "extend"}, stemsDead, valuesOff, adviceDead},

	{[]string{"consume"}, "autoack noack delete autodelete", valuesOff, "a consume only leases; ack each message with POST /v1/topics/{topic}/ack, or put its receipt_handle in ack on the next consume"},
	{[]string{"consume"}, "ackmode requeue", "", "a consume only leases; follow it with POST /v1/topics/{topic}/ack or /nack"},
	{[]string{"consume"}, "waittime timeout polltimeout longpoll maxwait block", valuesOff, "to wait for a message, use wait with a duration such as 10s"},
	{[]string{"consume"}, "maxnumberofmessages maxmessages maxrecords limit count batch batchsize prefetch prefetchcount", "1", "to get a batch, use max"},
	{[]string{"consume"}, "group groupid consumergroup subscription", "", "all consumers of a topic share one queue; give each group a child topic of its own"},
	{[]string{"consume"}, "from frombeginning start startoffset fromoffset at after", valuesOff, "to read stored messages again, use partition with offset or since"},
	{[]string{"consume", "peek", "replay"}, stemsFilter, "", "messages cannot be selected by key or content; partition selects one partition"},
	{[]string{"consume", "peek", "replay", "find offsets"}, "partitions", "", "use partition, which takes one number"},

	{[]string{"ack", "extend"}, stemsNack, valuesOff, adviceNack},
	{[]string{"ack"}, "ack success ok delete remove", valuesOn, adviceNack},
	{[]string{"ack"}, "action op operation mode outcome result status", "ack acked ok success done complete completed delete", "this route acks; use POST /v1/topics/{topic}/nack or /extend"},
	{[]string{"ack"}, stemsExtend, valuesOff, adviceExtend},
	{[]string{"nack"}, "requeue redeliver retry", valuesOn, "to send the message to the dead-letter topic instead of giving it back, use dead=true; " + adviceAck},
	{[]string{"nack"}, stemsExtend, "0", adviceExtend},
	{[]string{"nack"}, stemsLease, "0", "to delay a redelivery, use retry_after with a duration such as 30s"},
	{[]string{"nack", "extend"}, "ack discard drop delete", valuesOff, adviceAck},
	{[]string{"extend"}, "extend", "true 1", adviceLease},
	{[]string{"extend"}, "by for duration timeout time ttl until seconds ms", "", adviceLease},
	{[]string{"ack", "extend"}, stemsLease + " extendby", "", adviceLease},
	{[]string{"ack", "nack", "extend"}, stemsDelay + " backoff retryafter retryin", valuesOff,
		"to delay a redelivery, use POST /v1/topics/{topic}/nack with retry_after and a duration such as 30s"},
	{[]string{"ack", "nack", "extend"}, "multiple all upto cumulative receipthandles handles", valuesOff, `list each handle in the body: {"receipt_handles":[...]}`},

	{[]string{"peek"}, "offset from start since pagetoken cursor page", "", "to go on, set after to the next of the previous page"},
	{[]string{"peek"}, "max count maxmessages maxnumberofmessages", "", "use limit"},
	{[]string{"replay"}, "limit count maxmessages maxnumberofmessages batchsize to until end endoffset before", "", "use max, the number of messages to read from offset on"},
	{[]string{"replay"}, "since at from start startoffset fromoffset after pagetoken cursor page", "", "use offset; GET /v1/topics/{topic}/offsets finds the offset of a time"},
	{[]string{"peek", "replay"}, "ack autoack noack delete ackmode wait waittime " + stemsLease, valuesOff, "this route only looks; to take messages, use GET /v1/topics/{topic}/consume"},
	{[]string{"list topics", "list partitions"}, "offset page cursor after nexttoken nextpagetoken", "0", "to go on, set page_token to the next_page_token of the previous page"},
	{[]string{"list topics", "list partitions", "list users", "list remotes", "list moves"}, "prefix queuenameprefix name topic filter search pattern", "", "this list has no filter; filter the response"},
	{[]string{"get schema"}, "version", "", "the response lists every version"},

	{[]string{"create topic", "alter topic"}, stemsTopic + " parent fanoutdelay delay schemabaseversion", "", adviceBody},
	{[]string{"create topic", "alter topic"}, stemsDead, valuesOff, adviceDead},
	{[]string{"create topic"}, "ifnotexists existok passive", valuesOff, "a create of a topic that exists is always 409 topic_exists"},
	{[]string{"create topic"}, "exclusive autodelete maxlength maxpriority", valuesOff, "topics have no such setting"},
	{[]string{"create topic"}, "fifo fifoqueue ordering ordered", valuesOff, `to deliver each key in order, put "ordering":"key" in the body`},
	{[]string{"attach child"}, "delay fanoutdelay remote remotetopic from lanes", "", adviceBody},
	{[]string{"pause child", "resume child", "skip record"}, "reason accepttarget partition offset", "", adviceBody},
	{[]string{"create user", "set grants"}, "grants admin role tags", valuesOff, adviceBody},
	{[]string{"set grants"}, "append add merge", valuesOff, "this route replaces all grants; send the whole list"},
	{[]string{"create remote", "update remote", "test remote"}, "url username password capem limits source", "", adviceBody},
	{[]string{"delete topic"}, "partition offset before receipthandle receipthandles ackedonly", "", "want force or nothing: this route deletes the whole topic; to remove messages, use POST /v1/topics/{topic}/purge"},
	{[]string{"delete topic", "detach child", "delete user", "delete remote"}, "ifempty ifunused", valuesOff, "a delete has no conditions; check first"},
	{[]string{"detach child", "delete user", "delete remote"}, "cascade recursive delete purge", valuesOff, "no topic is deleted with it; use DELETE /v1/topics/{topic}"},
	{[]string{"decommission", "forget server"}, "force", valuesOff, "the checks cannot be skipped; for a dead member whose volume is gone, decommission with accept_loss=true"},
	{[]string{"decommission"}, "abort cancel", valuesOff, "to cancel a decommission, send DELETE to this path"},
	{[]string{"rebalance", "backup"}, "topic topics partition member node", "", "this route always covers the whole cluster"},
}

// guessed finds the row of a parameter on this route.
func (r *route) guessed(stem string) (guess, bool) {
	for _, g := range guesses {
		if (g.ops == nil && r.method != "GET" || slices.Contains(g.ops, r.op)) && hasWord(g.stems, stem) {
			return g, true
		}
	}
	return guess{}, false
}
