package cli

// The probes of TestWildcardsDoNotReachOwnedState. Each tries one operation through one API.

import (
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// prober is a user who sends requests to one node.
type prober struct {
	t       *testing.T
	user    string
	client  *kgo.Client
	web     *http.Client
	url     string
	cluster string
	root    *admin.Client
	answer  string // to the last HTTP request
}

type probe struct {
	name     string
	resource auth.ResourceType
	needs    auth.Operation
	// harms is set if the probe would change something, so that only users who must be refused try it.
	harms     bool
	isAllowed func(p *prober, name string) bool
}

// hasRefusal reports whether any error code in a response is one of authorization.
func hasRefusal(v reflect.Value) bool {
	refusals := []int16{kerr.TopicAuthorizationFailed.Code, kerr.GroupAuthorizationFailed.Code, kerr.TransactionalIDAuthorizationFailed.Code}
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.Name == "ErrorCode" && slices.Contains(refusals, int16(value.Int())) || field.IsExported() && hasRefusal(value) {
				return true
			}
		}
	case reflect.Slice:
		for i := range v.Len() {
			if v.Index(i).Kind() == reflect.Struct && hasRefusal(v.Index(i)) {
				return true
			}
		}
	}
	return false
}

func (p *prober) ask(request kmsg.Request) kmsg.Response {
	response, err := p.client.SeedBrokers()[0].Request(p.t.Context(), request)
	if err != nil {
		p.t.Fatalf("%T as %s: %v", request, p.user, err)
	}
	return response
}

func overKafka(resource auth.ResourceType, needs auth.Operation, harms bool, request func(name string) kmsg.Request) probe {
	return probe{kmsg.NameForKey(request("").Key()), resource, needs, harms, func(p *prober, name string) bool {
		return !hasRefusal(reflect.ValueOf(p.ask(request(name))))
	}}
}

// overHTTP replaces NAME in a request such as "GET /v1/topics/NAME", and in its body.
func overHTTP(resource auth.ResourceType, needs auth.Operation, harms bool, request, body string) probe {
	return probe{request, resource, needs, harms, func(p *prober, name string) bool {
		with := strings.NewReplacer("NAME", name, "CLUSTER", p.cluster)
		method, path, _ := strings.Cut(with.Replace(request), " ")
		r, err := http.NewRequestWithContext(p.t.Context(), method, p.url+path, strings.NewReader(with.Replace(body)))
		if err != nil {
			p.t.Fatal(err)
		}
		r.SetBasicAuth(p.user, "secret")
		r.Header.Set("Content-Type", "application/json")
		if strings.HasPrefix(path, "/rest/topics") || strings.HasPrefix(path, "/rest/consumers") {
			r.Header.Set("Content-Type", "application/vnd.kafka.json.v2+json")
		}
		response, err := p.web.Do(r)
		if err != nil {
			p.t.Fatal(err)
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(io.LimitReader(response.Body, 500))
		p.answer = response.Status + " " + string(text)
		return response.StatusCode != http.StatusForbidden
	}}
}

// listedOverHTTP is for a request that lists resources.
func listedOverHTTP(resource auth.ResourceType, request string) probe {
	return probe{request, resource, auth.Describe, false, func(p *prober, name string) bool {
		list := apptest.Send(p.t, p.web, p.url, p.user, strings.ReplaceAll(request, "CLUSTER", p.cluster), "")
		return strings.Contains(list, fmt.Sprintf("%q", name))
	}}
}

// explained asks as "gregor user why" does.
func explained(resource auth.ResourceType, o auth.Operation) probe {
	return probe{"why " + o.String(), resource, o, false, func(p *prober, name string) bool {
		d, err := p.root.Access.Decide(p.t.Context(), auth.Client{Principal: admin.ParseMember(p.user)}, o, resource, name)
		if err != nil {
			p.t.Fatal(err)
		}
		if d.Allowed && len(d.ACLs) == 0 && d.Note == "" {
			p.t.Errorf("%s may %v %s, but no reason is given", p.user, o, name)
		}
		return d.Allowed
	}}
}

func configProbes(resource auth.ResourceType, kind kmsg.ConfigResourceType) []probe {
	return []probe{
		overKafka(resource, auth.DescribeConfigs, false, func(name string) kmsg.Request {
			return &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}}
		}),
		overKafka(resource, auth.AlterConfigs, false, func(name string) kmsg.Request {
			return &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true,
				Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kind, ResourceName: name}}}
		}),
	}
}

var topicProbes = append(configProbes(auth.Topic, kmsg.ConfigResourceTypeTopic),
	overKafka(auth.Topic, auth.Read, false, func(name string) kmsg.Request {
		request := kmsg.NewPtrFetchRequest()
		request.Topics = []kmsg.FetchRequestTopic{{Topic: name, Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
		return request
	}),
	overKafka(auth.Topic, auth.Write, false, func(name string) kmsg.Request { // it has no valid batch
		partitions := []kmsg.ProduceRequestTopicPartition{{Records: []byte("none")}}
		return &kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{{Topic: name, Partitions: partitions}}}
	}),
	overKafka(auth.Topic, auth.Describe, false, func(name string) kmsg.Request {
		return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}
	}),
	probe{"the list of topics", auth.Topic, auth.Describe, false, func(p *prober, name string) bool {
		listed := p.ask(kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse).Topics
		return slices.ContainsFunc(listed, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == name })
	}},
	overKafka(auth.Topic, auth.Create, false, func(name string) kmsg.Request {
		return &kmsg.CreateTopicsRequest{ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name}}}
	}),
	overKafka(auth.Topic, auth.Alter, false, func(name string) kmsg.Request {
		return &kmsg.CreatePartitionsRequest{ValidateOnly: true, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name}}}
	}),
	overKafka(auth.Topic, auth.Delete, true, func(name string) kmsg.Request {
		partitions := []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}
		return &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: name, Partitions: partitions}}}
	}),
	overKafka(auth.Topic, auth.Delete, true, func(name string) kmsg.Request {
		return &kmsg.DeleteTopicsRequest{TopicNames: []string{name}, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}}
	}),

	overHTTP(auth.Topic, auth.Describe, false, "GET /v1/topics/NAME", ""),
	overHTTP(auth.Topic, auth.Read, false, "GET /v1/topics/NAME/records?limit=1", ""),
	overHTTP(auth.Topic, auth.Read, true, "GET /v1/topics/NAME/download", ""),
	overHTTP(auth.Topic, auth.Read, true, "POST /v1/sql/rows", `{"sql":"SELECT * FROM \"NAME\""}`),
	overHTTP(auth.Topic, auth.Write, true, "POST /v1/topics/NAME/records", `{"key":null,"value":null}`),
	overHTTP(auth.Topic, auth.Create, true, "POST /v1/topics", `{"name":"NAME"}`),
	overHTTP(auth.Topic, auth.Alter, true, "PATCH /v1/topics/NAME", `{"partitions":99}`),
	overHTTP(auth.Topic, auth.Delete, true, "DELETE /v1/topics/NAME", ""),
	overHTTP(auth.Topic, auth.DescribeConfigs, false, "GET /v1/topics/NAME/config", ""),
	overHTTP(auth.Topic, auth.AlterConfigs, true, "PATCH /v1/topics/NAME/config", `{"config":{"segment.ms":"1"}}`),

	overHTTP(auth.Topic, auth.Read, true, "GET /rest/v1/topics/NAME/records?until=end", ""),
	overHTTP(auth.Topic, auth.Write, true, "POST /rest/v1/topics/NAME/records?key=k", "{}"),
	overHTTP(auth.Topic, auth.Write, true, "POST /rest/topics/NAME", `{"records":[{"key":"k","value":1}]}`),
	overHTTP(auth.Topic, auth.Describe, false, "GET /rest/topics/NAME/partitions", ""),
	overHTTP(auth.Topic, auth.Create, true, "POST /rest/v3/clusters/CLUSTER/topics", `{"topic_name":"NAME"}`),
	overHTTP(auth.Topic, auth.Delete, true, "DELETE /rest/v3/clusters/CLUSTER/topics/NAME", ""),
	overHTTP(auth.Topic, auth.DescribeConfigs, false, "GET /rest/v3/clusters/CLUSTER/topics/NAME/configs", ""),
	overHTTP(auth.Topic, auth.AlterConfigs, true, "PUT /rest/v3/clusters/CLUSTER/topics/NAME/configs/segment.ms", `{"value":"1"}`),
	listedOverHTTP(auth.Topic, "GET /rest/v3/clusters/CLUSTER/topics"),

	overHTTP(auth.Topic, auth.Describe, false, "GET /registry/subjects/NAME-value/versions", ""),
	overHTTP(auth.Topic, auth.Write, true, "POST /registry/subjects/NAME-value/versions", `{"schema":"\"int\""}`),

	explained(auth.Topic, auth.Read), explained(auth.Topic, auth.Write), explained(auth.Topic, auth.Delete))

var groupProbes = append(configProbes(auth.Group, kmsg.ConfigResourceTypeGroupConfig),
	overKafka(auth.Group, auth.Read, false, func(name string) kmsg.Request {
		return &kmsg.HeartbeatRequest{Group: name, MemberID: "nobody"}
	}),
	overKafka(auth.Group, auth.Read, true, func(name string) kmsg.Request {
		return &kmsg.JoinGroupRequest{Group: name}
	}),
	overKafka(auth.Group, auth.Read, true, func(name string) kmsg.Request {
		return &kmsg.ConsumerGroupHeartbeatRequest{Group: name}
	}),
	overKafka(auth.Group, auth.Read, true, func(name string) kmsg.Request {
		partitions := []kmsg.OffsetCommitRequestTopicPartition{{Offset: 99}}
		return &kmsg.OffsetCommitRequest{Group: name, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "visits", Partitions: partitions}}}
	}),
	overKafka(auth.Group, auth.Describe, false, func(name string) kmsg.Request {
		return &kmsg.DescribeGroupsRequest{Groups: []string{name}}
	}),
	probe{"the list of groups", auth.Group, auth.Describe, false, func(p *prober, name string) bool {
		listed, err := kadm.NewClient(p.client).ListGroups(p.t.Context())
		if err != nil {
			p.t.Fatal(err)
		}
		isOfUser := name == "connect-elsewhere" // as in Kafka, Describe on the cluster lists it too
		_, isListed := listed[name]
		return isListed && (!isOfUser || !hasRefusal(reflect.ValueOf(p.ask(&kmsg.DescribeGroupsRequest{Groups: []string{name}}))))
	}},
	overKafka(auth.Group, auth.Delete, false, func(name string) kmsg.Request {
		return &kmsg.OffsetDeleteRequest{Group: name}
	}),
	overKafka(auth.Group, auth.Delete, true, func(name string) kmsg.Request {
		return &kmsg.DeleteGroupsRequest{Groups: []string{name}}
	}),

	overHTTP(auth.Group, auth.Describe, false, "GET /v1/groups/NAME", ""),
	overHTTP(auth.Group, auth.Read, true, "POST /v1/groups/NAME/offsets", `{"topic":"visits","to":"end"}`),
	overHTTP(auth.Group, auth.Delete, true, "DELETE /v1/groups/NAME", ""),
	overHTTP(auth.Group, auth.AlterConfigs, true, "PATCH /v1/groups/NAME/config", `{"config":{"consumer.session.timeout.ms":"50000"}}`),
	overHTTP(auth.Group, auth.Describe, false, "GET /rest/v3/clusters/CLUSTER/consumer-groups/NAME", ""),
	probe{"an HTTP consumer's commit", auth.Group, auth.Read, true, func(p *prober, name string) bool {
		const consumers = "POST /rest/consumers/NAME"
		offsets := `{"offsets":[{"topic":"visits","partition":0,"offset":99}]}`
		partitions := `{"partitions":[{"topic":"visits","partition":0}]}`
		return overHTTP(0, 0, false, consumers, `{"name":"`+p.user+`"}`).isAllowed(p, name) &&
			overHTTP(0, 0, false, consumers+"/instances/"+p.user+"/assignments", partitions).isAllowed(p, name) &&
			overHTTP(0, 0, false, consumers+"/instances/"+p.user+"/offsets", offsets).isAllowed(p, name)
	}},

	explained(auth.Group, auth.Read))

var transactionProbes = []probe{
	overKafka(auth.TransactionalID, auth.Write, false, func(name string) kmsg.Request {
		return &kmsg.EndTxnRequest{TransactionalID: name, ProducerID: 1 << 40}
	}),
	overKafka(auth.TransactionalID, auth.Write, true, func(name string) kmsg.Request {
		return &kmsg.InitProducerIDRequest{TransactionalID: &name, TransactionTimeoutMillis: 1000, ProducerID: -1, ProducerEpoch: -1}
	}),
	overKafka(auth.TransactionalID, auth.Describe, false, func(name string) kmsg.Request {
		return &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{name}}
	}),
	overHTTP(auth.TransactionalID, auth.Write, true, "DELETE /v1/transactions/NAME", ""),
	explained(auth.TransactionalID, auth.Write),
}

var allProbes = slices.Concat(topicProbes, groupProbes, transactionProbes)
