package wire

import (
	"encoding/base64"
	"strings"
)

const (
	// TopicUseTag carries a TopicUseQuery in a DescribeLogDirs request, and a TopicUseReport in its response.
	TopicUseTag = 10_031
	// InspectTag marks a Fetch request that only looks at a topic, and so does not count as a use of it.
	InspectTag = 10_032
)

const (
	// ConsoleClientID is the client id of the console and its monitor. Its reads do not count as a use of a topic.
	ConsoleClientID = "gregor-console"
	// CommandClientID is the client id of the gregor command.
	CommandClientID = "gregor"
	// Nodes write dead letters under these client ids, followed by the name of the topic or the share group that they come from.
	TopicLettersClient, GroupLettersClient = "gregor-dead-letters/topic/", "gregor-dead-letters/group/"
)

// The values of ClientUse.Access.
const Writes, Reads, Commits, Refused = "writes", "reads", "commits", "refused"

// RateWindowMs is the age up to which a node reports samples.
const RateWindowMs = 30_000

// TopicUseQuery asks a node who uses topics.
type TopicUseQuery struct {
	Topics    []string `json:"topics,omitempty"` // none for all
	NoClients bool     `json:"no_clients,omitempty"`
}

// TopicUseReport is what one node knows about the use of topics. It has ages instead of times, so that clocks need not agree.
type TopicUseReport struct {
	Error         string     `json:"error,omitempty"`
	Topics        []TopicUse `json:"topics"`
	ClientsDenied bool       `json:"clients_denied,omitempty"`
	Forgotten     bool       `json:"forgotten,omitempty"`
}

// TopicUse is the use of one topic on one node.
type TopicUse struct {
	Topic      string `json:"topic"`
	ID         string `json:"id"`
	WriteAgeMs int64  `json:"write_age_ms"` // -1 if no write is known
	ReadAgeMs  int64  `json:"read_age_ms"`  // -1 if no read is known
	// QuietMs is for how long the node has watched the topic without seeing a use.
	QuietMs int64 `json:"quiet_ms"`
	// Joined is set if QuietMs began when the node joined the cluster. Only the older nodes can have seen a use before that.
	Joined bool `json:"joined,omitempty"`
	// RestartAgeMs is set if the node has recently restarted, and so has forgotten the topic's earlier clients.
	RestartAgeMs int64       `json:"restart_age_ms,omitempty"`
	Clients      []ClientUse `json:"clients,omitempty"`
}

// ClientUse is one client's use of a topic on one node.
type ClientUse struct {
	User       string      `json:"user"`
	ClientID   string      `json:"client_id"`
	Folded     bool        `json:"folded,omitempty"`
	Access     string      `json:"access"`
	Group      string      `json:"group,omitempty"`
	FirstAgeMs int64       `json:"first_age_ms"`
	LastAgeMs  int64       `json:"last_age_ms"`
	Samples    []UseSample `json:"samples,omitempty"`
}

// UseSample is the traffic of about two seconds.
type UseSample struct {
	AgeMs   int64   `json:"age_ms"` // the mean age of its bytes
	Records float32 `json:"records"`
	Bytes   int64   `json:"bytes"`
}

// FoldClientID replaces each UUID and each number in a client id with an asterisk, so that the instances of a program get
// the same name. Folding the result again does not change it.
func FoldClientID(id string) string {
	folded := make([]byte, 0, len(id))
	for at := 0; at < len(id); {
		length := variablePart(id, at)
		if length == 0 {
			folded = append(folded, id[at])
			at++
			continue
		}
		if len(folded) == 0 || folded[len(folded)-1] != '*' {
			folded = append(folded, '*')
		}
		at += length
	}
	return string(folded)
}

const (
	decimalDigits = "0123456789"
	hexDigits     = decimalDigits + "abcdefABCDEF"
)

// variablePart returns the length of the UUID or the number that starts at an index, or 0.
func variablePart(id string, at int) int {
	const dashed, plain, base64Length = 36, 32, 22
	rest := id[at:]
	isWord := func(length int) bool { return len(rest) >= length && separates(id, at-1) && separates(id, at+length) }
	switch {
	case len(rest) >= dashed && isDashedUUID(rest[:dashed]):
		return dashed
	case isWord(plain) && strings.TrimLeft(rest[:plain], hexDigits) == "":
		return plain
	case isWord(base64Length) && isKafkaUUID(rest[:base64Length]):
		return base64Length
	}
	return len(rest) - len(strings.TrimLeft(rest, decimalDigits))
}

// separates reports whether an index is outside of the id, or has a character that stands between words.
func separates(id string, at int) bool {
	return at < 0 || at >= len(id) || strings.IndexByte("-_.:/@ ", id[at]) >= 0
}

func isDashedUUID(text string) bool {
	for i := range len(text) {
		wantsDash := i == 8 || i == 13 || i == 18 || i == 23
		if wantsDash && text[i] != '-' || !wantsDash && strings.IndexByte(hexDigits, text[i]) < 0 {
			return false
		}
	}
	return true
}

// isKafkaUUID recognizes a random UUID in base64 by its ten fixed bits, and by having more capitals than a name has.
func isKafkaUUID(text string) bool {
	const minCapitals = 4
	capitals := 0
	for i := range len(text) {
		if 'A' <= text[i] && text[i] <= 'Z' {
			capitals++
		}
	}
	if capitals < minCapitals {
		return false
	}
	id, err := base64.RawURLEncoding.Strict().DecodeString(text)
	return err == nil && len(id) == 16 && id[6]>>4 == 4 && id[8]>>6 == 2
}
