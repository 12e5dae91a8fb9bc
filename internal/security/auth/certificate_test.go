package auth

import (
	"encoding/asn1"
	"regexp"
	"testing"
)

var (
	commonName   = asn1.ObjectIdentifier{2, 5, 4, 3}
	serialNumber = asn1.ObjectIdentifier{2, 5, 4, 5}
	country      = asn1.ObjectIdentifier{2, 5, 4, 6}
	organization = asn1.ObjectIdentifier{2, 5, 4, 10}
	unit         = asn1.ObjectIdentifier{2, 5, 4, 11}
	email        = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}
	userID       = asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 1}
	component    = asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25}
)

// set returns a relative distinguished name with one value.
func set(attributeType asn1.ObjectIdentifier, tag int, value string) relativeNameSET {
	return relativeNameSET{{attributeType, asn1.RawValue{Tag: tag, Bytes: []byte(value)}}}
}

func encodeSubject(t testing.TB, names ...relativeNameSET) []byte {
	der, err := asn1.Marshal(names)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// The expected names are the output of X500Principal.getName in Java 25.
func TestDistinguishedName(t *testing.T) {
	const utf8, printable, ia5, t61, bmp, numeric = asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagIA5String, asn1.TagT61String, asn1.TagBMPString, asn1.TagNumericString
	for _, test := range []struct {
		want  string
		names []relativeNameSET
	}{
		{"", nil},
		{"1.2.840.113549.1.9.1=#16056140622e63,CN=x,O=Acme,C=DE",
			[]relativeNameSET{set(country, printable, "DE"), set(organization, utf8, "Acme"), set(commonName, utf8, "x"), set(email, ia5, "a@b.c")}},
		{"UID=u7,CN=carl,DC=acme,DC=com",
			[]relativeNameSET{set(component, ia5, "com"), set(component, ia5, "acme"), set(commonName, utf8, "carl"), set(userID, utf8, "u7")}},
		{"CN=b+OU=z,O=Acme", []relativeNameSET{set(organization, utf8, "Acme"), append(set(unit, utf8, "z"), set(commonName, utf8, "b")...)}},
		{"2.5.4.5=#130131", []relativeNameSET{set(serialNumber, printable, "1")}},
		{`CN=a\,b\=c\+d\<e\>f\#g\;h\"i\\j/k`, []relativeNameSET{set(commonName, utf8, `a,b=c+d<e>f#g;h"i\j/k`)}},
		{"CN=\\ \\ a b\\ \\\r", []relativeNameSET{set(commonName, utf8, "  a b \r")}},
		{`CN=\ \ `, []relativeNameSET{set(commonName, utf8, "  ")}},
		{`CN=a\00b`, []relativeNameSET{set(commonName, utf8, "a\x00b")}},
		{"CN=Jürgen 日本", []relativeNameSET{set(commonName, utf8, "Jürgen 日本")}},
		{"CN=Jürgen", []relativeNameSET{set(commonName, t61, "J\xfcrgen")}},
		{"CN=Jü", []relativeNameSET{set(commonName, bmp, "\x00J\x00\xfc")}},
		{"CN=#12023132", []relativeNameSET{set(commonName, numeric, "12")}},
	} {
		if got, err := DistinguishedName(encodeSubject(t, test.names...)); got != test.want || err != nil {
			t.Errorf("got %q, %v, want %q", got, err, test.want)
		}
	}
}

func TestInvalidSubjects(t *testing.T) {
	valid := encodeSubject(t, set(commonName, asn1.TagUTF8String, "x"))
	for _, der := range [][]byte{nil, valid[:len(valid)-1], append(valid, 0), []byte("CN=x")} {
		if got, err := DistinguishedName(der); err == nil {
			t.Errorf("%x was accepted as %q", der, got)
		}
	}
}

var escaped = regexp.MustCompile(`(?s)\\.`)

// FuzzDistinguishedName checks that values are escaped, so that one attribute can never look like several.
func FuzzDistinguishedName(f *testing.F) {
	f.Add(encodeSubject(f))
	f.Add(encodeSubject(f, set(component, asn1.TagIA5String, "com"), append(set(unit, asn1.TagT61String, "z,O=\xfc"), set(commonName, asn1.TagBMPString, "\x00b")...)))
	f.Fuzz(func(t *testing.T, der []byte) {
		name, err := DistinguishedName(der)
		if err != nil {
			return
		}
		var subject []relativeNameSET
		if _, err := asn1.Unmarshal(der, &subject); err != nil {
			t.Fatal(err)
		}
		attributes := 0
		for _, names := range subject {
			attributes += len(names)
		}
		separators := regexp.MustCompile(`[,+]`).FindAllString(escaped.ReplaceAllString(name, ""), -1)
		if attributes > 0 && len(separators) != attributes-1 {
			t.Errorf("%q has %d separators for %d attributes", name, len(separators), attributes)
		}
	})
}
