//go:build integration

package operations

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/test/harness"
)

// An untidy cluster has everything that can belong to a topic. A survey reads all of that through ordinary clients, and
// shares no code with the product's comparison. A command that hands a copy over must print each difference between two
// surveys.

var untidySeed = flag.Uint64("untidy-seed", 1, "seed of the untidy clusters")

// untidyFlags are needed by the nodes on both sides.
var untidyFlags = settings("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
	"offsets.topic.num.partitions=2", "share.coordinator.state.topic.num.partitions=2", "link.sync.interval.ms=200")

// nodeSettings are those that a survey reads, each with a value that is not its default.
var nodeSettings = []string{"transaction.max.timeout.ms=3600000", "offsets.retention.minutes=20160", "auto.create.topics.enable=false",
	"num.partitions=3", "group.max.session.timeout.ms=600000"}

func settings(all ...string) (flags []string) {
	for _, setting := range all {
		flags = append(flags, "--set", setting)
	}
	return flags
}

// untidy is a seeded builder. Its topics are shop-0, shop-1 and so on.
type untidy struct {
	*rand.Rand
	topics []string
}

func newUntidy(stream uint64) *untidy {
	return &untidy{Rand: rand.New(rand.NewPCG(*untidySeed, stream))}
}

// some returns at least one of the values.
func (u *untidy) some(values ...string) []string {
	values = slices.Clone(values)
	u.Shuffle(len(values), func(i, j int) { values[i], values[j] = values[j], values[i] })
	return values[:1+u.IntN(len(values))]
}

// flags returns untidyFlags and some settings, which a node with only untidyFlags lacks.
func (u *untidy) flags() []string {
	defaults := u.some("log.retention.ms=-1", "log.roll.hours=24", "log.message.timestamp.type=LogAppendTime", "message.max.bytes=2000000")
	return slices.Concat(untidyFlags, settings(u.some(nodeSettings...)...), settings(defaults...),
		settings(u.some("group.share.delivery.count.limit=7", "group.consumer.session.timeout.ms=50000")...))
}

// build fills a cluster. Each topic has the groups TOPIC-readers and TOPIC-workers, of which the second is a share group.
func (u *untidy) build(c *cluster) {
	c.Logf("the seed is %d", *untidySeed)
	for i := range 2 + u.IntN(2) {
		topic, partitions := fmt.Sprint("shop-", i), 1+u.IntN(3)
		u.topics = append(u.topics, topic)
		configs := u.some("retention.ms=2592000000", "retention.bytes=900000000", "compression.type=zstd", "delete.retention.ms=172800000",
			"unclean.leader.election.enable=true", "min.insync.replicas=1")
		c.Run("gregor topic create %s -p %d -c %s", topic, partitions, strings.Join(configs, " -c "))
		c.Produce(topic, partitions*(30+u.IntN(30)), 20)
		c.Run("gregor topic trim %s --before %d", topic, 1+u.IntN(5))
		c.Run("gregor group reset %[1]s-readers --topic %[1]s --to %d --create", topic, 10+u.IntN(10))
		c.Run("gregor group reset %[1]s-workers --topic %[1]s --to %d --create --share", topic, 10+u.IntN(10))
		c.Run("gregor config set --group %s-readers consumer.heartbeat.interval.ms=%d", topic, 6000+u.IntN(1000))
		c.Run("gregor config set --group %s-workers %s", topic, strings.Join(u.some("share.auto.offset.reset=earliest",
			"share.isolation.level=read_committed", "share.record.lock.duration.ms=45000"), " "))
		c.Run("gregor user allow user-%d --produce %s --consume '%[2]s*' --group %[2]s-readers", i, topic)
		c.Run("gregor user deny guest --right read=%s", topic)
		c.Run("gregor quota set user=user-%d --produce %d", i, 1_000_000+u.IntN(1000))
	}
	first := u.topics[0]
	c.Run(`echo '{"type":"record","name":"Payment","fields":[{"name":"cents","type":"int"}]}' > payment.avsc`)
	c.Run(`gregor produce %s '{"cents":%d}' --value-schema payment.avsc --registry %s`, first, u.IntN(1000), registryOf(c))
	c.Run("gregor produce %[1]s -k forgotten secret && gregor topic erase %[1]s --key forgotten --yes", first)
}

func registryOf(c *cluster) string { return "http://" + c.Nodes[0].HTTP + "/registry" }

// item is something that a survey has found. A line that reports it has all its words.
type item struct{ kind, words string }

// survey maps items to their values.
type survey map[item]string

func (s survey) add(kind string, value any, words ...any) {
	s[item{kind, strings.TrimSpace(fmt.Sprintln(words...))}] = fmt.Sprint(value)
}

// takeSurvey reads the topics whose names begin with shop-, and all that belongs to them.
func takeSurvey(c *cluster) survey {
	client := c.Client()
	defer client.Close()
	s, brokers := survey{}, kadm.NewClient(client)
	describe := func(kind kmsg.ConfigResourceType, name string) map[string]string {
		request := kmsg.NewPtrDescribeConfigsRequest()
		request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
		response, err := request.RequestWith(c.Context(), client)
		c.Check(err)
		values := map[string]string{}
		for _, one := range response.Resources[0].Configs {
			values[one.Name] = *cmp.Or(one.Value, new(""))
		}
		if len(values) == 0 {
			c.Fatalf("%s has no configs: %+v", name, response)
		}
		return values
	}
	cluster, err := brokers.Metadata(c.Context())
	c.Check(err)
	for _, topic := range cluster.Topics.Names() {
		if !strings.HasPrefix(topic, "shop-") {
			continue
		}
		s.addRecords(c, topic)
		for key, value := range describe(kmsg.ConfigResourceTypeTopic, topic) {
			s.add("topic config", value, topic, key)
		}
	}
	node := describe(kmsg.ConfigResourceTypeBroker, fmt.Sprint(cluster.Brokers[0].NodeID))
	for _, setting := range nodeSettings {
		key, _, _ := strings.Cut(setting, "=")
		s.add("node setting", node[key], key)
	}
	groups, err := brokers.ListGroups(c.Context())
	c.Check(err)
	for name, g := range groups {
		share := g.ProtocolType == "share"
		s.addPositions(c, brokers, name, share)
		for key, value := range describe(kmsg.ConfigResourceTypeGroupConfig, name) {
			if share == (strings.HasPrefix(key, "share.") || strings.HasPrefix(key, "errors.")) { // the others do not apply to it
				s.add("group config", value, name, key)
			}
		}
	}
	s.addAccess(c, brokers)
	s.addSchemas(c)
	return s
}

func (s survey) addRecords(c *cluster, topic string) {
	records, sums := c.Read(topic), map[int32][sha256.Size]byte{}
	for _, at := range slices.SortedFunc(maps.Keys(records), func(a, b position) int { return cmp.Compare(a.Offset, b.Offset) }) {
		sums[at.Partition] = sha256.Sum256(fmt.Append(nil, sums[at.Partition], at.Offset, records[at]))
	}
	for partition, sum := range sums {
		s.add("records", fmt.Sprintf("%x", sum[:8]), fmt.Sprint(topic, "-", partition))
	}
}

func (s survey) addPositions(c *cluster, brokers *kadm.Client, group string, share bool) {
	add := func(topic string, partition int32, offset int64, err error) {
		if c.Check(err); offset >= 0 {
			s.add("position", offset, group, fmt.Sprint(topic, "-", partition))
		}
	}
	if !share {
		offsets, err := brokers.FetchOffsets(c.Context(), group)
		c.Check(err)
		offsets.Each(func(o kadm.OffsetResponse) { add(o.Topic, o.Partition, o.At, o.Err) })
		return
	}
	described, err := brokers.DescribeShareGroupOffsets(c.Context(), group)
	c.Check(cmp.Or(err, described[group].Err))
	for _, partitions := range described[group].Offsets {
		for _, o := range partitions {
			add(o.Topic, o.Partition, o.StartOffset, o.Err)
		}
	}
}

func (s survey) addAccess(c *cluster, brokers *kadm.Client) {
	all := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations().Allow().AllowHosts().Deny().DenyHosts()
	results, err := brokers.DescribeACLs(c.Context(), all)
	c.Check(err)
	for _, result := range results {
		c.Check(result.Err)
		for _, a := range result.Described {
			name := a.Name
			if a.Pattern == kadm.ACLPatternPrefixed {
				name += "*"
			}
			s.add("ACL", strings.ToLower(a.Permission.String()), a.Principal, strings.ToLower(a.Operation.String()), name)
		}
	}
	quotas, err := brokers.DescribeClientQuotas(c.Context(), false, nil)
	c.Check(err)
	for _, q := range quotas {
		for _, v := range q.Values {
			s.add("quota", int64(v.Value), *q.Entity[0].Name, v.Key)
		}
	}
}

func (s survey) addSchemas(c *cluster) {
	var schemas []struct {
		ID     int
		Schema string
	}
	harness.Retry(c.T, func() error {
		status, body := c.Nodes[0].Get("/registry/schemas")
		if status != http.StatusOK {
			return fmt.Errorf("the registry answers %d: %s", status, body)
		}
		return json.Unmarshal([]byte(body), &schemas)
	})
	for _, one := range schemas {
		s[item{fmt.Sprint("schema ", one.ID), "schemas"}] = one.Schema
	}
}

// differences returns the items of an original that a copy lacks, or has with another value.
func (s survey) differences(copied survey) []item {
	return slices.DeleteFunc(slices.Collect(maps.Keys(s)), func(i item) bool {
		value, has := copied[i]
		return has && value == s[i]
	})
}

var separators = regexp.MustCompile(`[\s=,;"']+|:\s|topic:|group:`)

// expectPrinted fails the test unless a command's output has a line for each difference. Except for records and schemas, the
// line must have both values. It returns the kinds of the differences.
func expectPrinted(c *cluster, original, copied survey, output string) (kinds []string) {
	c.Helper()
	for _, i := range original.differences(copied) {
		words := strings.Fields(i.words)
		if i.kind != "records" && i.words != "schemas" {
			words = append(words, separators.Split(cmp.Or(original[i], "empty")+" "+cmp.Or(copied[i], "none"), -1)...)
		}
		printed := slices.ContainsFunc(strings.Split(output, "\n"), func(line string) bool {
			found := separators.Split(line, -1)
			return !slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(found, word) })
		})
		if kinds = append(kinds, i.kind); !printed {
			c.Errorf("the %s %s is %q in the original and %q in the copy, but the command has not said so", i.kind, i.words, original[i], copied[i])
		}
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}
