package config

import (
	"maps"
	"reflect"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/textfile/textfiletest"
)

func TestPropertiesFollowJavaInEveryEncoding(t *testing.T) {
	text := "# a comment does not continue \\\n! another\n\n a = 1 \nb:two words\nc   3\nlong=x\\\n   #y\nempty=\nd=C\\:\\\\tmp\ne=a\\\\\\\n  b\n" +
		"flag\nkey\\ with\\=symbols==v\n\\u00e9=café\nspace=\\ x\\  \nended=x\\\n\nf=" + EscapeProperty("a\\ \té€😀") + "\nlast=x\\"
	want := Static{"a": "1", "b": "two words", "c": "3", "long": "x#y", "empty": "", "d": `C:\tmp`, "e": `a\b`, "flag": "",
		"key with=symbols": "=v", "é": "café", "space": " x ", "ended": "x", "f": "a\\ \té€😀", "last": "x"}
	variants := textfiletest.Variants(text)
	variants["Latin-1"], variants["CR"] = []byte(strings.ReplaceAll(text, "é", "\xe9")), []byte(strings.ReplaceAll(text, "\n", "\r"))
	for name, data := range variants {
		if got, err := ParseProperties(data); err != nil || !maps.Equal(got, want) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
	if _, err := ParseProperties([]byte("a=1\n\x00\x01")); err == nil || !strings.Contains(err.Error(), "line 2") {
		t.Errorf("a binary file gives %v", err)
	}
}

func TestJAAS(t *testing.T) {
	want := []LoginModule{{"a.Module", map[string]string{"username": "app", "password": "p/*'\"\t;"}}}
	for _, text := range []string{
		`a.Module required username="app" password="p/*'\"\t;";`,
		"a.Module// x\nrequired// y\rusername=app password=\"p/*'\\\"\\t;\";",
		`a.Module REQUIRED username = 'app' password='p/*\'"\11;' /* password="old" */ ;`,
		"// username=x\n\"a.Module\" required\n username=app/* y */ // password=x\n password=\"p/*'\\\"\\t;\"",
	} {
		if got, err := ParseJAAS(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %q, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		`M username="secret";`: `"required" is missing`, `M required password="secret;`: "closing quote", `M required password=my secret;`: "put quotes",
		`M required password=“secret”;`: "typographic", `M required password=;`: "value of an option is missing", `;`: "login module is missing",
	} {
		if _, err := ParseJAAS(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
	sections, err := ParseJAASFile("KafkaServer {\n x.ScramLoginModule required username=a;\n};\nClient{ x.PlainLoginModule required user_a=\"b\"; };")
	if err != nil || len(sections["KafkaServer"]) != 1 || !NeedsNothing(sections["KafkaServer"]) || NeedsNothing(sections["Client"]) {
		t.Errorf("got %v, %v", sections, err)
	}
	if _, err := (Static{"listener.name.a.scram-sha-512.sasl.jaas.config": "x.ScramLoginModule required;"}).Check(); err != nil {
		t.Error(err)
	}
}
