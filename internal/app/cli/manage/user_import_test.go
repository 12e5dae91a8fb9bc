package manage

import (
	"fmt"
	"strings"
	"testing"
)

func TestPlainUsersOfAFile(t *testing.T) {
	const module = `a.PlainLoginModule required username="b" password="c" user_ann="s é;"`
	for text, want := range map[string]string{
		"\ufeffKafkaServer {\r\n" + module + ";\r\n};\r\nClient { PlainLoginModule required user_x=y; };": "map[ann:s é;]",
		"node.id=1\nlistener.name.a.plain.sasl.jaas.config=" + module + " \\\n user_bo=x;":                "map[ann:s é; bo:x]",
		"KafkaServer {" + module + "; PlainLoginModule required user_ann=other; };":                       "two passwords",
		"sasl.jaas.config=" + module + ` user_bo="${file:/a:b}";`:                                         "placeholder",
		"KafkaServer {" + module: `"}" is missing`,
		"":                       "no PlainLoginModule",
	} {
		if got := fmt.Sprint(plainUsers([]byte(text))); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
