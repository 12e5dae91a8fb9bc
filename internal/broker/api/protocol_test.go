package api

import (
	_ "embed"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write docs/reference/protocol.md")

const protocolPage = "../../../docs/reference/protocol.md"

// TestProtocolIsDocumented compares docs/reference/protocol.md with the table of APIs and with the deliberate differences that
// the differential test allows. "make generate" writes the page.
func TestProtocolIsDocumented(t *testing.T) {
	want := describeProtocol(t)
	if *update {
		if err := os.WriteFile(protocolPage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(protocolPage)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is out of date: run make generate", protocolPage)
	}
}

//go:embed testdata/kafka-4.4.tsv
var kafkaAPIs string

func describeProtocol(t *testing.T) string {
	var b strings.Builder
	b.WriteString(`# Kafka protocol

Gregor implements the Apache Kafka 4.4 protocol. This page lists all client APIs, with the versions that Kafka and
Gregor advertise. Clients may send controller requests to any node, which forwards them. As in Kafka, clients
must send requests for a partition to its leader, and requests for a group or a transactional id to its coordinator.
[Permissions](permissions.md) lists the permissions that clients need. The *quota* column names the
[client quota](../operate/quotas.md) that applies. The delegation token APIs are available only if the node has a
[secret](../secure/passwords.md#delegation-tokens) for them, and the [telemetry](../operate/telemetry.md) APIs only if
it has an HTTP port. Gregor's own requests are [tagged commands](tagged-commands.md).

| key | API | Kafka | Gregor | handled by | quota |
|--|--|--|--|--|--|
`)
	rows := map[int16]*row{}
	for i := range table {
		if table[i].callers == clients {
			rows[table[i].key.Int16()] = &table[i]
		}
	}
	for line := range strings.Lines(kafkaAPIs) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		f := strings.Fields(line)
		key, err := strconv.ParseInt(f[0], 10, 16)
		if err != nil {
			t.Fatal(err)
		}
		own := rows[int16(key)]
		delete(rows, int16(key))
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", f[0], f[1], versions(f[2], f[3]), describeRow(t, int16(key), own))
	}
	for key := range rows {
		t.Errorf("Kafka does not have API %d", key)
	}
	b.WriteString("\n## Differences\n\nThe [differential test](../../test/compat/differential/README.md) compares Gregor's responses with Kafka's. These\ndifferences are deliberate:\n\n")
	describeDifferences(t, &b)
	b.WriteString(otherDifferences)
	return b.String()
}

const otherDifferences = `
The test does not cover these:

- **Versions that Kafka 4 has removed**: Gregor serves some for [old clients](../start/clients.md#old-clients).
  ListOffsets 0 returns one exact offset, where Kafka 3 lists the starts of segments. OffsetCommit 1 ignores the
  client's timestamp, so offsets expire as in later versions.
- **Cordoned directories**: The controller applies a change of ` + "`cordoned.log.dirs`" + ` at once. The key can also be set
  for all brokers, and an unknown directory in a node's own configuration is a problem instead of a reason not to start.
  Moving a replica to the cordoned directory that already holds it succeeds, because that cancels a move.
- **Eligible leader replicas**: When they are turned off, Metadata still shows an empty ISR for a partition whose last
  in-sync replica is down. Kafka keeps that replica in the ISR.
- **DescribeShareGroupOffsets**: Gregor has a start offset as soon as a member has fetched from a partition that has or
  has had records. Kafka has one only after the first acknowledgement or expired lock.
`

func versions(low, high string) string {
	if low == high {
		return low
	}
	return low + "–" + high
}

func describeRow(t *testing.T, key int16, r *row) string {
	if r == nil {
		t.Errorf("Gregor does not serve API %d", key)
		return ""
	}
	by := "the receiving node"
	if r.controller {
		by = "the controller"
	}
	served := versions(fmt.Sprint(r.min), fmt.Sprint(r.max))
	return fmt.Sprintf("%s | %s | %s", served, by, r.quota)
}

// apiNames matches the names at the start of a pattern, such as CreateTopics, (Add|Remove)RaftVoter or
// (Incremental)?AlterConfigs.
var apiNames = regexp.MustCompile(`^\^(?:\(([A-Za-z|]+)\)?)?(\??)([A-Za-z]*)`)

// describeDifferences lists the deliberate differences from the differential test's known.go, each with its APIs.
func describeDifferences(t *testing.T, b *strings.Builder) {
	file, err := parser.ParseFile(token.NewFileSet(), "../../../test/compat/differential/known.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(file, func(n ast.Node) bool {
		entry, ok := n.(*ast.CompositeLit)
		if !ok || len(entry.Elts) != 3 {
			return true
		}
		pattern, isCall := entry.Elts[0].(*ast.CallExpr)
		reason, isText := entry.Elts[1].(*ast.BasicLit)
		if !isCall || !isText {
			return true
		}
		apis := "All APIs"
		if m := apiNames.FindStringSubmatch(firstText(pattern)); m != nil {
			names := strings.Split(m[1], "|")
			for i := range names {
				names[i] += m[3]
			}
			if m[2] != "" {
				names = append(names, m[3])
			}
			apis = strings.ReplaceAll(strings.Join(names, ", "), "AlterPartitionAssignments", "AlterPartitionReassignments") // kmsg uses a different name
		}
		text, _ := strconv.Unquote(reason.Value)
		fmt.Fprintf(b, "- **%s**: %s\n", apis, text)
		return false
	})
}

// firstText returns the first string in an expression.
func firstText(n ast.Node) (text string) {
	ast.Inspect(n, func(n ast.Node) bool {
		if literal, ok := n.(*ast.BasicLit); ok && text == "" {
			text, _ = strconv.Unquote(literal.Value)
		}
		return text == ""
	})
	return text
}
