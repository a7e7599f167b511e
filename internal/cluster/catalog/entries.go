package catalog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
)

// EntryType numbers a Raft entry. Numbers are never reused and never change their
// meaning: a log written by one release is replayed by the next.
type EntryType uint8

// EntryBytesMax limits one encoded entry. That is ample for the largest payload, a schema document
// (256 KiB, LIM-14).
const EntryBytesMax = 4 << 20

var (
	errUnknownType = errors.New("unknown raft entry type")
	errUndecodable = fmt.Errorf("raft entry does not decode: %w", model.ErrCorrupt)
)

// Command is a change of the replicated state. The commands of this package are
// its only implementations.
type Command interface {
	// apply performs the change inside t, or rejects it before writing anything.
	apply(t *txn) error
}

// entryInfo describes an entry type: its command and its name in log lines.
type entryInfo struct {
	name    string
	command reflect.Type
	decode  func(payload []byte) (Command, error)
	format  model.DataFormat // the data format that the type enables; zero except for RaiseFormat
}

func entry[C Command](name string) entryInfo {
	return entryInfo{name: name, command: reflect.TypeFor[C](), decode: func(payload []byte) (Command, error) {
		var c C
		if err := json.Unmarshal(payload, &c); err != nil {
			return nil, err
		}
		return c, nil
	}}
}

// settingsEntry is entry for a command that carries topic settings. A setting that this release does
// not know stops the node as an unknown entry type does, because applying the rest would lose it.
func settingsEntry[C Command](name string) entryInfo {
	e := entry[C](name)
	decode := e.decode
	e.decode = func(payload []byte) (Command, error) {
		c, err := decode(payload)
		if err == nil {
			err = decodeStrict(payload, new(C))
		}
		return c, err
	}
	return e
}

// decodeStrict decodes JSON, and returns model.ErrFormatVersion for a field that v does not have.
func decodeStrict(b []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	if err != nil && strings.HasPrefix(err.Error(), "json: unknown field") { // encoding/json has no error type for it
		return fmt.Errorf("%w (%w): run the release that wrote it, or a later one", model.ErrFormatVersion, err)
	}
	return err
}

// registry lists the types this build applies by their numbers. Read-only. Each data format
// above 2 has one row, made by formatEntry.
var registry = [...]entryInfo{
	// Every release applies these.
	1:  settingsEntry[CreateTopic]("create topic"),
	2:  entry[UpdateTopic]("update topic"),
	3:  entry[DeleteTopic]("delete topic"),
	4:  entry[PutSchema]("put schema version"),
	5:  entry[DropSchemas]("delete topic schemas"),
	6:  entry[AttachChild]("attach child"),
	7:  entry[DetachChild]("detach child"),
	8:  entry[AssignPartition]("assign partition"),
	9:  entry[SetTarget]("set move target"),
	10: entry[ClearTarget]("clear move target"),
	11: entry[FlipPartition]("flip partition"),
	12: entry[RegisterMember]("register member"),
	13: entry[MarkDead]("mark member dead"),
	14: entry[MarkDraining]("mark member draining"),
	15: entry[CancelDraining]("cancel draining"),
	16: entry[RemoveMember]("remove member"),
	17: entry[ReadmitMember]("readmit member"),
	18: entry[CreateUser]("create user"),
	19: entry[SetPassword]("set password"),
	20: entry[SetGrants]("set grants"),
	21: entry[DeleteUser]("delete user"),
	22: entry[PlacePartitions]("place partitions"),

	// Added in release 3.1. Each carries the state that its proposer checked.
	23: settingsEntry[CreateLinkedTopic]("create topic with schema and link"),
	24: entry[AlterTopic]("compare-and-set topic update"),
	25: entry[RemoveTopic]("compare-and-set topic delete"),
	26: entry[PutSchemaVersion]("compare-and-set schema version"),
	27: entry[LinkChild]("compare-and-set fan-out attach"),
	28: entry[UnlinkChild]("compare-and-set fan-out detach"),
	29: entry[InsertPlacement]("insert-only partition placement"),
	30: entry[PrunePlacement]("orphan assignment prune"),
	31: entry[MarkSilent]("dead mark from an observed heartbeat"),
	32: entry[RemoveUser]("user delete that releases its topics"),

	// Added in release 3.2. These have no fallback for older releases.
	33: entry[AttachRemote]("remote child attach"),
	34: entry[ChangeRemoteChild]("remote child state change"),
	35: entry[CreateRemote]("remote create"),
	36: entry[ChangeRemote]("remote change"),
	37: entry[DeleteRemote]("remote delete"),

	// Type 38 is written only by Recover and is never proposed.
	38: entry[RecoverCluster]("cluster recovery"),

	39: entry[ChangeReplicas]("compare-and-set replica sets"),
	40: settingsEntry[CreateReplicatedTopic]("create topic with copies"),
	41: entry[AlterReplicas]("change number of copies"),
	42: entry[GrowReplicatedTopic]("add partitions with copies"),
	43: entry[AlterVisibility]("change visibility timeout"),

	// Using any type from here on ends the chance to roll back to commit bb7354d.
	44: formatEntry(model.DataFormat3),
	45: settingsEntry[AlterSettings]("change topic settings"),
	46: entry[ChangeRedrive]("redrive change"),
	47: entry[ChangeAccessKey]("access key change"),
}

// NewestType is the highest type this build applies.
const NewestType = EntryType(len(registry) - 1)

// TypeOf returns the entry type of a command, or 0 if it has none.
func TypeOf(c Command) EntryType {
	is := reflect.TypeOf(c)
	raise, _ := c.(RaiseFormat)
	return EntryType(max(slices.IndexFunc(registry[:], func(e entryInfo) bool { return e.command == is && e.format == raise.Format }), 0))
}

func (t EntryType) String() string {
	if t > 0 && t <= NewestType {
		return registry[t].name
	}
	return fmt.Sprintf("entry type %d", uint8(t))
}

// Encode builds the envelope of a command.
func Encode(c Command) ([]byte, error) {
	buf := bytes.NewBuffer([]byte{byte(TypeOf(c))})
	enc := json.NewEncoder(buf)
	enc.SetEscapeHTML(false) // escaping could make a schema document six times as long
	if err := enc.Encode(c); err != nil {
		return nil, fmt.Errorf("encode %s: %w", TypeOf(c), err)
	}
	b := bytes.TrimSuffix(buf.Bytes(), []byte("\n"))
	if len(b) > EntryBytesMax {
		return nil, fmt.Errorf("%w: %s of %d bytes, at most %d", model.ErrInvalid, TypeOf(c), len(b), EntryBytesMax)
	}
	return b, nil
}

// Decode is the inverse of Encode. It returns errUndecodable for an entry that no node can decode,
// or errUnknownType, which stops this node.
func Decode(b []byte, newest EntryType) (Command, error) {
	if len(b) == 0 || b[0] == 0 {
		return nil, fmt.Errorf("%w: no entry type", errUndecodable)
	}
	if len(b) > EntryBytesMax {
		return nil, fmt.Errorf("%w: %d bytes, at most %d", errUndecodable, len(b), EntryBytesMax)
	}
	t := EntryType(b[0])
	if t > newest {
		return nil, fmt.Errorf("%w %d, this build applies 1 to %d", errUnknownType, b[0], uint8(newest))
	}
	c, err := registry[t].decode(b[1:])
	if errors.Is(err, model.ErrFormatVersion) {
		return nil, fmt.Errorf("%w: %s: %w", errUnknownType, t, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", errUndecodable, t, err)
	}
	return c, nil
}
