package streamsapp

import (
	"regexp"
	"strings"

	"github.com/gregorhq/gregor/internal/service/manifest"
)

// Kind is the purpose of an internal topic, according to its name.
type Kind string

// The kinds of internal topics.
const (
	Changelog    Kind = "changelog"
	Repartition  Kind = "repartition"
	Subscription Kind = "subscription" // a repartition topic of a foreign-key join
	Positions    Kind = "positions"    // how far the stores of a Go application have read
	Manifest     Kind = "manifest"
)

// nameFormats match what follows "APP-" in the name of an internal topic. They capture the store's or operator's name.
var nameFormats = []struct {
	kind    Kind
	pattern *regexp.Regexp
}{
	{Changelog, regexp.MustCompile(`^(.+)-subscription-store-changelog$`)},
	{Changelog, regexp.MustCompile(`^(.+)-changelog$`)},
	{Repartition, regexp.MustCompile(`^(.+)-repartition$`)},
	{Subscription, regexp.MustCompile(`^(.+)-subscription-(?:registration|response)-topic$`)},
	{Subscription, regexp.MustCompile(`^(.*KTABLE-FK-JOIN-SUBSCRIPTION-(?:REGISTRATION|RESPONSE)-\d+)-topic$`)},
}

var (
	// generatedName matches the names that the libraries give to stores and operators that the user has not named.
	generatedName = regexp.MustCompile(`^(?:KSTREAM|KTABLE|COGROUPKSTREAM)-[A-Z-]+-\d{10}(?:-store)?$`)
	// sourceStoreName matches the generated name of a table's store, and captures the topic that the table reads.
	sourceStoreName = regexp.MustCompile(`^(.+?)-?STATE-STORE-\d{10}$`)
)

// ParseName returns the kind of a topic, and the name of its store or operator, supposing that it belongs to app. The
// kind is empty if no internal topic of app can have that name.
func ParseName(app, topic string) (kind Kind, stem string) {
	rest, ok := strings.CutPrefix(topic, app+"-")
	if !ok {
		return "", ""
	}
	if strings.HasSuffix(topic, manifest.TopicSuffix) {
		return Manifest, ""
	}
	if strings.HasSuffix(topic, manifest.PositionsSuffix) {
		return Positions, ""
	}
	for _, format := range nameFormats {
		if match := format.pattern.FindStringSubmatch(rest); match != nil {
			return format.kind, match[1]
		}
	}
	return "", ""
}

// PossibleOwners returns the ids of all applications that can have an internal topic with this name, longest first.
func PossibleOwners(topic string) []string {
	var ids []string
	for end := len(topic) - 1; end > 0; end-- {
		if kind, _ := ParseName(topic[:end], topic); kind != "" {
			ids = append(ids, topic[:end])
		}
	}
	return ids
}

// LooksInternal reports whether a stream application can have an internal topic with this name.
func LooksInternal(topic string) bool { return len(PossibleOwners(topic)) > 0 }

// IsGenerated reports whether a library has made up the name of a store or an operator.
func IsGenerated(stem string) bool { return generatedName.MatchString(stem) }

// SourceOfStore returns the topic that a table reads, if the generated name of its store has it.
func SourceOfStore(stem string) (topic string, found bool) {
	if match := sourceStoreName.FindStringSubmatch(stem); match != nil {
		return match[1], true
	}
	return "", false
}

// IsTied reports whether an application's group reads a repartition topic, or the topic that feeds a changelog's store.
func IsTied(app, topic string, reads map[string]bool) bool {
	kind, stem := ParseName(app, topic)
	if kind != Changelog {
		return reads[topic]
	}
	if source, found := SourceOfStore(stem); found && reads[source] {
		return true
	}
	prefix := app + "-" + stem
	return reads[prefix+"-repartition"] || reads[prefix+"-subscription-registration-topic"]
}
