package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/test/bench/prewarm"
)

// aclRounds is how many times the ACL workloads alternate between the two nodes in a turn.
const aclRounds = 15

// acls compares a node that checks ACLs for each request with a node that has no authorizer. Both nodes run at the same
// time, and the load alternates between them, so that changes in machine speed affect both equally.
func (b builder) acls(mode string) workload {
	args := []any{"-mode", mode, "-batch", 1024, "-conns", 2, "-inflight", 20, "-fetch", 16384}
	return workload{name: "acls-" + mode, columns: []string{"of_open", "cpu_of_open", "mb_per_s", "cpu_us_per_request"}, fresh: true,
		what: fmt.Sprintf("Raw client, `wire %s`, as a user with permissions in a cluster with %d ACLs. of_open and cpu_of_open are the throughput and the CPU time per request relative to a node without an authorizer: medians of %d pairs of runs.",
			strings.TrimSpace(fmt.Sprintln(args...)), otherACLs+1, aclRounds),
		skip: func(system string) bool { return system != "gregor" && system != earlierGregor },
		run: func(open *cluster, d time.Duration) (figures, error) {
			s := open.system
			s.port += 10
			// The cluster resource has no ACL, so allow.everyone.if.no.acl.found lets all clients create ACLs.
			checked, err := startCluster(b.config, s, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
			if err != nil {
				return nil, err
			}
			defer checked.discard()
			if err := createACLs(checked.addr(), "raw"); err != nil {
				return nil, err
			}
			prewarm.File(open.dir+".prewarm", min(2e9*b.scale, maxPrewarm))
			var throughput, cpu []float64
			var last figures
			for round := range aclRounds + 1 {
				pair := map[*cluster]figures{}
				order := []*cluster{open, checked}
				if round%2 == 1 {
					slices.Reverse(order)
				}
				for _, r := range order {
					if mode == "fetch" && round == 0 {
						if _, err := r.wire("raw", d/2, "-batch", 65536); err != nil {
							return nil, err
						}
					}
					f, err := r.wire("raw", d/8, args...)
					if err != nil {
						return nil, err
					}
					pair[r] = f
				}
				if last = pair[checked]; round > 0 { // the first pair is a warm-up
					throughput = append(throughput, last["mb_per_s"]/pair[open]["mb_per_s"])
					cpu = append(cpu, last["cpu_us_per_request"]/pair[open]["cpu_us_per_request"])
				}
			}
			slices.Sort(throughput)
			slices.Sort(cpu)
			last["of_open"], last["cpu_of_open"] = throughput[aclRounds/2], cpu[aclRounds/2]
			return last, nil
		}}
}

// otherACLs is the number of ACLs for topics that the workload does not use.
const otherACLs = 1000

// createACLs allows unauthenticated clients to use a topic, and creates otherACLs additional ACLs for other topics.
func createACLs(addr, topic string) error {
	req := kmsg.NewPtrCreateACLsRequest()
	req.Version = 3
	add := func(name string, pattern kmsg.ACLResourcePatternType) {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: name, ResourcePatternType: pattern,
			Principal: "User:ANONYMOUS", Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow})
	}
	add(topic, kmsg.ACLResourcePatternTypeLiteral)
	for i := range otherACLs {
		add(fmt.Sprintf("%0*d", 1+i%100, i), kmsg.ACLResourcePatternTypePrefixed)
	}
	resp := kmsg.NewPtrCreateACLsResponse()
	if err := call(addr, req, resp); err != nil {
		return err
	}
	for _, r := range resp.Results {
		if r.ErrorCode != 0 {
			return fmt.Errorf("create ACL: error %d", r.ErrorCode)
		}
	}
	return nil
}
