package auth

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// ResourceType is the type of a resource. Like the other types in this file, it uses the numeric values from the Kafka
// protocol.
type ResourceType int8

// AnyResource is for filters only.
const (
	AnyResource ResourceType = iota + 1
	Topic
	Group
	Cluster
	TransactionalID
	DelegationToken
	User
)

// RefusalsResource is a Gregor-specific config resource type. The resource name is a principal, and the configs are the
// operations that the broker has denied that principal, or would have denied if authorizer.mode were not "observe".
// Each key has the form "OPERATION TYPE NAME", using the numeric values from the Kafka protocol. Each value has the
// form "TIMES LAST", where TIMES is the number of refusals and LAST is the time of the latest, in Unix milliseconds.
const RefusalsResource = 101

// WithoutLogin is the name of a special RefusalsResource. It lists the clients that connected without logging in and
// without TLS while an authorizer was configured. In its keys, NAME is the address and the client id, separated by a
// space. When the list is full, the broker drops its oldest entry. An extra entry with no address then shows when the
// broker last saw the client that was dropped most recently.
const WithoutLogin = "Client:without-login"

// ClusterName is the name of the only resource of type Cluster.
const ClusterName = "kafka-cluster"

// PatternType defines which resources the name in an ACL matches.
type PatternType int8

// AnyPattern and MatchingPattern are for filters only.
const (
	AnyPattern PatternType = iota + 1
	MatchingPattern
	Literal // the resource with this name, or all resources if the name is "*"
	Prefixed
)

// Operation is what a client does with a resource.
type Operation int8

// AnyOperation is for filters only.
const (
	AnyOperation Operation = iota + 1
	AllOperations
	Read
	Write
	Create
	Delete
	Alter
	Describe
	ClusterAction
	DescribeConfigs
	AlterConfigs
	IdempotentWrite
	CreateTokens
	DescribeTokens
	TwoPhaseCommit
)

// Implies reports whether an ACL that allows o also allows other.
func (o Operation) Implies(other Operation) bool {
	return other == Describe && (o == Read || o == Write || o == Delete || o == Alter) || other == DescribeConfigs && o == AlterConfigs
}

// Permission defines whether an ACL allows or denies an operation.
type Permission int8

// AnyPermission is for filters only.
const (
	AnyPermission Permission = iota + 1
	Deny
	Allow
)

// The names that Kafka uses in its logs, indexed by numeric value.
var (
	resourceNames  = []string{"Unknown", "Any", "Topic", "Group", "Cluster", "TransactionalId", "DelegationToken", "User"}
	patternNames   = []string{"UNKNOWN", "ANY", "MATCH", "LITERAL", "PREFIXED"}
	operationNames = []string{"Unknown", "Any", "All", "Read", "Write", "Create", "Delete", "Alter", "Describe",
		"ClusterAction", "DescribeConfigs", "AlterConfigs", "IdempotentWrite", "CreateTokens", "DescribeTokens", "TwoPhaseCommit"}
	permissionNames = []string{"UNKNOWN", "ANY", "DENY", "ALLOW"}
)

func (t ResourceType) String() string { return nameOf(resourceNames, t) }
func (t PatternType) String() string  { return nameOf(patternNames, t) }
func (o Operation) String() string    { return nameOf(operationNames, o) }
func (p Permission) String() string   { return nameOf(permissionNames, p) }

func nameOf[T ~int8](names []string, value T) string {
	if !known(names, value) {
		value = 0
	}
	return names[value]
}

func known[T ~int8](names []string, value T) bool { return value > 0 && int(value) < len(names) }

// ACL allows or denies a principal an operation on a set of resources.
type ACL struct {
	Type       ResourceType
	Pattern    PatternType
	Name       string
	Principal  string // such as "User:alice", or "User:*" for all principals
	Host       string // an IP address, a network such as "10.0.0.0/8", or "*" for all addresses; see NeverMatches
	Operation  Operation
	Permission Permission
}

// Validate returns an error if the ACL is not one that clients may create. Callers report the error as
// kafka.InvalidRequest. Like Kafka, Validate accepts operations that do not apply to the resource type.
func (a *ACL) Validate() error {
	switch {
	case a.Type == AnyResource || !known(resourceNames, a.Type):
		return fmt.Errorf("invalid resource type %v (%d)", a.Type, a.Type)
	case a.Pattern != Literal && a.Pattern != Prefixed:
		return fmt.Errorf("invalid pattern type %v (%d): use LITERAL or PREFIXED", a.Pattern, a.Pattern)
	case a.Operation == AnyOperation || !known(operationNames, a.Operation):
		return fmt.Errorf("invalid operation %v (%d)", a.Operation, a.Operation)
	case a.Permission != Allow && a.Permission != Deny:
		return fmt.Errorf("invalid permission %v (%d): use ALLOW or DENY", a.Permission, a.Permission)
	case a.Name == "":
		return errors.New("missing resource name")
	case a.Type == Cluster && a.Name != ClusterName:
		return fmt.Errorf("invalid name %q for the cluster: use %s", a.Name, ClusterName)
	}
	if _, err := ParsePrincipal(a.Principal); err != nil {
		return err
	}
	if _, err := parseHost(a.Host); err != nil && (a.Host == "" || len(a.Host) > maxHost || strings.Contains(a.Host, "/")) {
		return err
	}
	return nil
}

// maxHost is the maximum length of an ACL's host. No host name is longer.
const maxHost = 255

// NeverMatches reports whether the ACL's host is a name, or other text that is neither an address nor a network. Like
// Kafka, Gregor stores such an ACL, but compares only the addresses of clients.
func (a *ACL) NeverMatches() bool {
	_, err := parseHost(a.Host)
	return err != nil
}

// NamesGroup reports whether the ACL is for a group other than WildcardGroup.
func (a *ACL) NamesGroup() bool {
	name, isGroup := strings.CutPrefix(a.Principal, GroupType+":")
	return isGroup && name != WildcardGroup.Name
}

// parseHost returns the addresses that an ACL's host matches. For "*", it returns the zero prefix.
func parseHost(host string) (netip.Prefix, error) {
	if host == "*" {
		return netip.Prefix{}, nil
	}
	network, err := netip.ParsePrefix(host)
	if address, addressErr := netip.ParseAddr(host); addressErr == nil {
		network, err = netip.PrefixFrom(address, address.BitLen()), nil
	}
	if err != nil {
		return netip.Prefix{}, fmt.Errorf("invalid host %q: use an IP address, a network such as 10.0.0.0/8, or *", host)
	}
	if network.Addr().Is4In6() && network.Bits() >= 96 {
		network = netip.PrefixFrom(network.Addr().Unmap(), network.Bits()-96)
	}
	return network, nil
}

// Filter selects ACLs by their fields. A nil pointer or an Any constant matches every value.
type Filter struct {
	Type       ResourceType
	Pattern    PatternType // MatchingPattern selects the ACLs that cover the resource called Name
	Name       *string
	Principal  *string
	Host       *string
	Operation  Operation
	Permission Permission
}

// Validate returns an error if the filter contains unknown values. Callers report the error as kafka.InvalidRequest.
func (f *Filter) Validate() error {
	if !known(resourceNames, f.Type) || !known(patternNames, f.Pattern) || !known(operationNames, f.Operation) || !known(permissionNames, f.Permission) {
		return fmt.Errorf("unknown value in the filter: resource type %d, pattern type %d, operation %d, permission %d",
			f.Type, f.Pattern, f.Operation, f.Permission)
	}
	return nil
}

// Matches reports whether the filter selects an ACL.
func (f *Filter) Matches(a *ACL) bool {
	return (f.Type == AnyResource || f.Type == a.Type) &&
		(f.Operation == AnyOperation || f.Operation == a.Operation) &&
		(f.Permission == AnyPermission || f.Permission == a.Permission) &&
		(f.Principal == nil || *f.Principal == a.Principal) &&
		(f.Host == nil || *f.Host == a.Host) &&
		f.matchesPattern(a)
}

func (f *Filter) matchesPattern(a *ACL) bool {
	switch {
	case f.Pattern == Literal || f.Pattern == Prefixed:
		return f.Pattern == a.Pattern && (f.Name == nil || *f.Name == a.Name)
	case f.Name == nil || *f.Name == a.Name:
		return true
	case f.Pattern == AnyPattern:
		return false
	case a.Pattern == Literal:
		return a.Name == "*"
	}
	return strings.HasPrefix(*f.Name, a.Name)
}
