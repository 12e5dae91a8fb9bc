package kit

import (
	"strings"
	"testing"
)

func TestInlinedStoresNeedNoFiles(t *testing.T) {
	const dir = "../../security/auth/testdata/"
	keys := map[string]string{"security.protocol": "SSL", "ssl.truststore.location": dir + "trust.p12", "ssl.truststore.password": "changeit",
		"ssl.keystore.location": dir + "key.jks", "ssl.keystore.password": "changeit", "ssl.key.password": "secret1"}
	inlined, err := InlineFiles(keys)
	if err != nil || inlined["ssl.key.password"] != "" {
		t.Fatalf("got %v, %v", inlined, err)
	}
	c, _, err := LinkProperties(inlined, Files{})
	if err != nil {
		t.Fatal(err)
	}
	want, _ := TLSProperties(keys).Config()
	if got, err := c.TLS.Config(); err != nil || !got.RootCAs.Equal(want.RootCAs) || !got.Certificates[0].Leaf.Equal(want.Certificates[0].Leaf) {
		t.Errorf("the stores differ: %v", err)
	}
	keys["ssl.key.password"] = "${file:secrets:key}"
	if inlined, err = InlineFiles(keys); err != nil || inlined["ssl.keystore.location"] == "" {
		t.Errorf("a store with a placeholder is not left to the nodes: %v", err)
	}
	keys["ssl.truststore.password"] = "other"
	if _, err = InlineFiles(keys); err == nil || !strings.Contains(err.Error(), "password incorrect") {
		t.Errorf("with a wrong password: %v", err)
	}
}
