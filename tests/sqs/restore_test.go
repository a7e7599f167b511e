package sqs

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// restoredCopy backs up the node of a check, and returns a conn to a new node that was restored from the backup.
func (c *conn) restoredCopy() *conn {
	c.Helper()
	file, n := filepath.Join(c.TempDir(), "backup.narad"), testutil.NewNode(c.T, c.TempDir())
	for _, args := range [][]string{
		{"backup", file, "--server", c.server.url},
		{"restore", file, "--node-id", n.ID, "--data-dir", n.Dir},
	} {
		cmd := exec.CommandContext(c.Context(), testutil.Binary(c), args...)
		cmd.Env = []string{"HOME=" + c.TempDir(), "NARAD_SECURITY_ENABLED=false"}
		if out, err := cmd.CombinedOutput(); err != nil {
			c.Fatalf("narad %v: %v\n%s", args, err, out)
		}
	}
	n.Start()
	return c.on(n)
}

func TestSQS121LabelsSurviveABackupAndRestore(t *testing.T) {
	eachOn(t, setup{name: "default", single: true}, func(c *conn) {
		_, c = receiveOwnNode(c)
		dead := c.newFIFO("RedriveAllowPolicy", `{"redrivePermission":"allowAll"}`)
		q := c.newFIFO("ContentBasedDeduplication", "true", "DeduplicationScope", "messageGroup", "FifoThroughputLimit", "perMessageGroupId",
			"MaximumMessageSize", "2048", "VisibilityTimeout", "0", "KmsMasterKeyId", "alias/jobs", "RedrivePolicy", deadPolicy(dead, 7))
		q.set("ReceiveMessageWaitTimeSeconds", "3").ok()
		q.call("AddPermission", obj{"Label": "l", "AWSAccountIds": []string{"111122223333"}, "Actions": []string{"SendMessage"}}).ok()
		tags := obj{"team": "<é> \"😀\"", "empty": ""}
		q.call("TagQueue", obj{"Tags": tags}).ok()
		group := obj{"MessageGroupId": "g"}
		sent := sendIdentity(q.send("x", group))

		restored := c.restoredCopy()
		c.equal(dead.via(restored).attributes(), dead.attributes())
		c.equal(q.via(restored).attributes(), q.attributes())
		c.equal(q.via(restored).call("ListQueueTags", nil).ok().obj("Tags"), tags)

		// The labels are in force, and the deduplication id is still known. Handles of the original are invalid (SQS-108).
		handle := q.receiveOne(receiveVisible)
		q = q.via(restored)
		c.equal(sendIdentity(q.send("x", group)), sent)
		q.changeVisibility(handle, 0).fails("ReceiptHandleIsInvalid")
		c.equal(sendIdentity(q.receiveOne(receiveAll, receiveVisible)), sent)
	})
}

func TestSQS71DeduplicationOutlivesACrash(t *testing.T) {
	eachOn(t, setup{name: "default", single: true}, func(c *conn) {
		n, c := receiveOwnNode(c)
		q, purged := c.newFIFO(), c.newFIFO()
		sent := sendIdentity(q.send("first", sendFIFO("g", "d")))
		q.delete(q.receiveOne(receiveHidden))
		gone := sendIdentity(purged.send("first", sendFIFO("g", "d")))
		purged.call("PurgeQueue", nil).ok()
		n.Kill()
		n.Start()
		c = c.on(n)
		c.equal(sendIdentity(q.via(c).send("second", sendFIFO("other", "d"))), sent)
		c.equal(sendIdentity(purged.via(c).send("second", sendFIFO("g", "d"))) == gone, false)
		c.equal(purged.via(c).receiveOne(receiveVisible).str("Body"), "second")
	})
}

// The node goes back to an earlier state of its volume, as a partition does when it is recovered from a replica that
// is behind (RS-15). The next message gets the offset of the lost one.
func TestSQS108AHandleOfALostMessageSparesTheNextAtItsOffset(t *testing.T) {
	eachOn(t, setup{name: "default", single: true}, func(c *conn) {
		n, c := receiveOwnNode(c)
		q, earlier, group := c.newQueue(), c.TempDir(), obj{"MessageGroupId": "one-partition"}
		c.equal(n.Stop(), 0)
		c.equal(os.CopyFS(earlier, os.DirFS(n.Dir)), nil)
		n.Start()
		q = q.via(c.on(n))
		q.send("lost", group)
		lost := q.receiveOne(receiveVisible, receiveAll)
		deadTick(c, lost.num("Attributes", "SentTimestamp"))
		n.Kill()
		n.Dir = earlier
		n.Start()
		q = q.via(c.on(n))
		q.send("next", group)
		q.delete(lost)
		q.changeVisibility(lost, 3600).fails("InvalidParameterValue")
		c.equal(q.attributes().num("ApproximateNumberOfMessages"), int64(1))
		c.equal(q.receiveOne(receiveVisible).str("Body"), "next")
	})
}
