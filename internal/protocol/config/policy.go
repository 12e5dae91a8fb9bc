package config

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	policyConfigs    = "topic.policy.configs"
	policyExempt     = "topic.policy.exempt"
	policyNames      = "topic.policy.names"
	policyPartitions = "topic.policy.partitions"
	policyReplicas   = "topic.policy.replicas"
)

// PolicyMessage holds a sentence that each refusal shows. It is no rule.
const PolicyMessage = "topic.policy.message"

// maxPolicyMessage is in characters. A response repeats the message for each refused topic.
const maxPolicyMessage = 200

// PolicyKeys hold the rules for topics. They can be set only for all brokers, so that every controller judges alike.
var PolicyKeys = []string{policyConfigs, policyExempt, PolicyMessage, policyNames, policyPartitions, policyReplicas}

func errNotForAll(key string) error {
	return refuse(`a policy is for the whole cluster: set it with "gregor config set --broker-defaults %s=…"`, key)
}

// Values returns the effective value of a key.
type Values func(key string) string

// Policy has the rules for topics. The zero value allows everything.
type Policy struct {
	pattern, message     string
	names, exempt        *regexp.Regexp
	partitions, replicas bound
	configs              []bound
	auditTopic           string
	invalid              error // a policy that cannot be read refuses everything
}

// bound limits a number. The zero value does not.
type bound struct {
	rule, what string
	low, high  float64
}

// ReadPolicy returns the policy in a broker's configs.
func ReadPolicy(broker Values) Policy {
	p := Policy{auditTopic: broker("audit.topic")}
	for _, key := range PolicyKeys {
		p.invalid = cmp.Or(p.invalid, p.set(key, broker(key)))
	}
	return p
}

func (p *Policy) set(key, value string) (err error) {
	switch value = strings.TrimSpace(value); {
	case value == "":
	case key == PolicyMessage:
		p.message = value
	case key == policyNames:
		p.pattern = value
		p.names, err = compileWhole(value)
	case key == policyExempt:
		p.exempt, err = compileWhole(value)
	case key == policyPartitions:
		p.partitions, err = parseCount(key, "the number of partitions", value)
	case key == policyReplicas:
		p.replicas, err = parseCount(key, "the number of replicas", value)
	default:
		p.configs, err = parseConfigBounds(value)
	}
	if err != nil {
		return refuse("invalid %s: %.300v", key, err)
	}
	return nil
}

func checkPolicyChange(key, value string) error {
	value = strings.TrimSpace(value)
	isShortLine := utf8.RuneCountInString(value) <= maxPolicyMessage && !strings.ContainsFunc(value, unicode.IsControl)
	if key == PolicyMessage && !isShortLine {
		return refuse("invalid %s: use one line of at most %d characters", key, maxPolicyMessage)
	}
	return new(Policy).set(key, WithoutUnits(key, value))
}

func compileWhole(pattern string) (*regexp.Regexp, error) {
	if _, err := regexp.Compile(pattern); err != nil {
		return nil, err
	}
	return regexp.Compile(`\A(?:` + pattern + `)\z`)
}

func parseCount(key, what, text string) (bound, error) {
	b, err := parseBound(key+"="+text, what, text)
	if err == nil && (math.Floor(b.high) < max(b.low, 1) || math.IsInf(b.low, 1)) {
		err = fmt.Errorf("no topic can meet %s", text)
	}
	return b, err
}

func parseConfigBounds(list string) (all []bound, _ error) {
	for _, item := range SplitList(list) {
		name, text, _ := strings.Cut(item, "=")
		k := TopicKey(strings.TrimSpace(name))
		switch {
		case k == nil:
			return nil, UnknownKey(name, TopicKeys())
		case !slices.Contains([]Type{Short, Int, Long, Double}, k.Type):
			return nil, fmt.Errorf("%s is not a number", k.Name)
		case slices.ContainsFunc(all, func(b bound) bool { return b.what == k.Name }):
			return nil, fmt.Errorf("%s is there twice", k.Name)
		}
		b, err := parseBound(policyConfigs+" ("+item+")", k.Name, text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", k.Name, err)
		}
		all = append(all, b)
	}
	return all, nil
}

func parseBound(rule, what, text string) (bound, error) {
	low, high, isRange := strings.Cut(strings.TrimSpace(text), "..")
	b := bound{rule, what, amount(what, cmp.Or(low, "-Inf")), amount(what, cmp.Or(high, "Inf"))}
	if isOrdered := b.low <= b.high; !isRange || !isOrdered || low+high == "" || strings.HasPrefix(high, ".") {
		return b, fmt.Errorf("%q is no range: use MIN..MAX, MIN.. or ..MAX, with %s", text, describeAmounts(what))
	}
	return b, nil
}

// amount returns a value as a number, which is infinite if it means no limit, and NaN if it is none.
func amount(key, text string) float64 {
	n, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	isEndless := n == -1 && !strings.HasPrefix(key, "compression.") || n < 0 && !math.IsInf(n, 0) && strings.HasSuffix(key, "retention.bytes")
	switch {
	case err != nil:
		return math.NaN()
	case isEndless:
		return math.Inf(1)
	}
	return n
}

func (b bound) check(value string) error {
	n := amount(b.what, value)
	if isOutside := n < b.low || n > b.high; b.rule == "" || !isOutside {
		return nil
	}
	if math.IsInf(n, 1) {
		value += " (endless)"
	}
	return fmt.Errorf("%s is %s, which breaks %s", b.what, value, b.rule)
}

// IsEmpty reports whether there is no rule.
func (p Policy) IsEmpty() bool {
	return p.names == nil && p.partitions.rule == "" && p.replicas.rule == "" && p.configs == nil && p.invalid == nil
}

// For returns the rules that apply to a topic.
func (p Policy) For(topic string) Policy {
	isOwn := kafka.IsInternal(topic) || kafka.IsServiceTopic(topic) || kafka.IsOwnLetterTopic(topic) || topic == p.auditTopic
	if isOwn || p.exempt != nil && p.exempt.MatchString(topic) {
		return Policy{}
	}
	return p
}

// CheckTopic returns all rules that a topic breaks, in one line.
func (p Policy) CheckTopic(name string, partitions, replicas int, configs Values) error {
	var misnamed error
	if p = p.For(name); p.names != nil && !p.names.MatchString(name) {
		misnamed = fmt.Errorf("the name is %s, which breaks %s=%.500s", name, policyNames, p.pattern)
	}
	return p.refusal(inOneLine(misnamed, p.CheckSettings(partitions, replicas, configs)))
}

// CheckSettings returns the rules that a new topic would break under any name that is not exempt. It adds no advice.
func (p Policy) CheckSettings(partitions, replicas int, configs Values) error {
	return inOneLine(p.partitions.check(strconv.Itoa(partitions)), p.replicas.check(strconv.Itoa(replicas)), p.checkConfigs(nil, configs))
}

// refusal adds to the broken rules, if there are any, what the user can do.
func (p Policy) refusal(broken error) error {
	if p.invalid != nil || broken == nil {
		return p.invalid
	}
	err := fmt.Errorf("%w; an operator can add the topic to %s", broken, policyExempt)
	if p.message != "" {
		return fmt.Errorf("%w. %s", err, p.message)
	}
	return err
}

// LimitsRetention reports whether a rule sets a maximum for the age or the size of a topic's records.
func (p Policy) LimitsRetention() bool {
	return slices.ContainsFunc(p.configs, bound.limitsRetention)
}

func (b bound) limitsRetention() bool {
	return strings.HasPrefix(b.what, "retention.") && !math.IsInf(b.high, 1)
}

// CheckPartitions judges a topic's new number of partitions.
func (p Policy) CheckPartitions(n int) error {
	return p.refusal(p.partitions.check(strconv.Itoa(n)))
}

// CheckReplicas judges a partition's new number of replicas.
func (p Policy) CheckReplicas(n int) error {
	return p.refusal(p.replicas.check(strconv.Itoa(n)))
}

// CheckChange judges the configs that differ. before is nil for a new topic.
func (p Policy) CheckChange(before, after Values) error {
	return p.refusal(p.checkConfigs(before, after))
}

func (p Policy) checkConfigs(before, after Values) error {
	var broken []error
	for _, b := range p.configs {
		value := after.resolved(b.what)
		if before != nil && value == before.resolved(b.what) {
			continue
		}
		err := b.check(value)
		if b.limitsRetention() && value == "-1" && after.resolved(KeyIndex) == "true" {
			err = fmt.Errorf("%w: that is the default with %s=true, and a limit would delete its events", err, KeyIndex)
		}
		broken = append(broken, err)
	}
	return inOneLine(broken...)
}

// resolved follows a local retention of -2 to the whole one.
func (v Values) resolved(key string) string {
	value := TopicKey(key).Canonical(v(key))
	if whole, isLocal := strings.CutPrefix(key, "local."); isLocal && value == "-2" {
		return v.resolved(whole)
	}
	return value
}

func inOneLine(all ...error) error {
	if err := errors.Join(all...); err != nil {
		return errors.New(strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	return nil
}
