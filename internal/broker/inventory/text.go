package inventory

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

func shellWord(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// command returns a line that a shell can run.
func command(words ...string) string {
	line := "gregor"
	for _, word := range words {
		line += " " + shellWord(word)
	}
	return line
}

var kindNames = map[Kind]string{Records: "records", TopicConfig: "topic configs", NodeSetting: "node settings", Schemas: "schemas",
	Position: "positions of groups", GroupConfig: "group configs", ACL: "ACLs", Quota: "quotas", Erasure: "erasures"}

var effectTexts = map[wire.Effect]string{wire.Skips: "; records would be skipped", wire.Misreads: "; records would be misread",
	wire.Deletes: "; records would be deleted", wire.Repeats: "; records would be read again",
	wire.Weakens: "; a protection would be lost"}

// Subject returns what a difference is about, such as "group billing in orders-0".
func Subject(d wire.Difference) string {
	switch {
	case d.Effect == wire.Unchecked:
		return cmp.Or(kindNames[d.Kind], string(d.Kind))
	case d.Kind == Records:
		return cmp.Or(d.Name, d.Topic)
	case d.Kind == Position:
		return fmt.Sprintf("group %s in %s", d.Group, d.Name)
	case d.Kind == GroupConfig:
		return fmt.Sprintf("%s of group %s", d.Name, d.Group)
	case d.Kind == TopicConfig || d.Kind == Erasure:
		return fmt.Sprintf("%s of %s", d.Name, d.Topic)
	}
	return map[Kind]string{Schemas: "schemas, ", ACL: "ACL ", Quota: "quota "}[d.Kind] + d.Name
}

// Text describes a difference in one line, without its remedy. there says where the original is, such as "in the backup".
func Text(d wire.Difference, there string) string {
	if d.Effect == wire.Unchecked {
		return fmt.Sprintf("%s: not checked, because %s", Subject(d), d.There)
	}
	return fmt.Sprintf("%s: %s %s, %s here%s", Subject(d), cmp.Or(d.There, "empty"), there, cmp.Or(d.Here, "empty"), effectTexts[d.Effect])
}
