package main

import (
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"time"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// object is a JSON object.
type object = map[string]any

const (
	// imageUser is the user and the group that run the node. Distroless images use the same number.
	imageUser = 65532
	ociType   = "application/vnd.oci.image."
)

// image describes a container image.
type image struct {
	name, tag string // it also gets the release's version as a tag
	file      string // the start of the archive's name
	config    object
	layers    func(target) ([][]byte, error) // tar archives
}

func (r *release) mainImage() image {
	return image{name: "gregor", tag: "latest", file: "gregor-image", config: r.imageConfig(),
		layers: func(t target) ([][]byte, error) { return [][]byte{r.layer(t)}, nil }}
}

// imageConfig says how a container runs. The Dockerfile has the same settings.
func (r *release) imageConfig() object {
	return object{
		"User":       fmt.Sprintf("%d:%d", imageUser, imageUser),
		"Entrypoint": []string{"/usr/bin/gregor"},
		"Cmd":        []string{"start", "--insecure"},
		"Env": []string{"PATH=/usr/bin", "GREGOR_DATA_DIR=/data", "GREGOR_LISTENERS=0.0.0.0:9092",
			"GREGOR_HTTP=0.0.0.0:9464", "GREGOR_KAFKA_ENV=true"},
		"WorkingDir":   "/tmp",
		"Volumes":      object{"/data": object{}},
		"ExposedPorts": object{"9092/tcp": object{}, "9464/tcp": object{}},
		"Healthcheck": object{"Test": []string{"CMD", "/usr/bin/gregor", "health"}, "Interval": 10 * time.Second,
			"Timeout": 5 * time.Second},
		"Labels": object{"org.opencontainers.image.version": r.version, "org.opencontainers.image.source": homepage,
			"org.opencontainers.image.licenses": "Apache-2.0"},
	}
}

// layer returns the image's file system.
func (r *release) layer(t target) []byte {
	var roots []byte // CA certificates, for TLS to webhooks, identity providers and connectors' servers
	for root := range bundle.Roots() {
		if root.Constraint == nil { // a PEM file cannot express a constraint
			roots = append(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	dir := func(name string) file { return file{name: name, mode: 0o755} }
	// A new volume gets the owner of the directory that it is mounted on, and compose files for Kafka's images mount theirs on these.
	own := func(name string) file { return file{name: name, mode: 0o755, owner: imageUser} }
	return r.tar("", []file{
		{name: "data/", mode: 0o700, owner: imageUser},
		dir("etc/"), dir("etc/ssl/"), dir("etc/ssl/certs/"), text("etc/ssl/certs/ca-certificates.crt", roots),
		text("etc/passwd", fmt.Appendf(nil, "gregor:x:%d:%[1]d::/data:/sbin/nologin\n", imageUser)),
		text("etc/group", fmt.Appendf(nil, "gregor:x:%d:\n", imageUser)),
		{name: "tmp/", mode: 0o1777},
		dir("usr/"), dir("usr/bin/"), {name: "usr/bin/gregor", mode: 0o755, data: t.binary},
		dir("usr/share/"), text("usr/share/"+noticesFile, t.notices),
		own("bitnami/"), own("bitnami/kafka/"), own("bitnami/kafka/data/"), own("kafka/"),
		own("tmp/kafka-logs/"), own("tmp/kraft-combined-logs/"),
		dir("var/"), dir("var/lib/"), own("var/lib/kafka/"), own("var/lib/kafka/data/"),
	})
}

// writeImage writes an OCI image layout as a tar file, with an image for each target. The file also has the manifest.json
// that older versions of "docker load" need. Those versions give the image's tag to the first target.
func (r *release) writeImage(m image, targets []target) error {
	if len(targets) == 0 {
		return nil
	}
	encode := func(v any) []byte { return must(json.Marshal(v)) }
	files := []file{text("oci-layout", encode(object{"imageLayoutVersion": "1.0.0"}))}
	blob := func(kind string, data []byte) (descriptor object, name string) {
		sum := fmt.Sprintf("%x", sha256.Sum256(data))
		files = append(files, text("blobs/sha256/"+sum, data))
		return object{"mediaType": ociType + kind, "digest": "sha256:" + sum, "size": len(data)}, "blobs/sha256/" + sum
	}
	index := func(manifests []object) []byte {
		return encode(object{"schemaVersion": 2, "mediaType": ociType + "index.v1+json", "manifests": manifests})
	}
	var manifests, forDocker []object
	for i, t := range targets {
		archives, err := m.layers(t)
		if err != nil {
			return err
		}
		var layers []object
		var layerNames, diffIDs []string
		for _, plain := range archives {
			layer, name := blob("layer.v1.tar+gzip", compress(plain, gzip.DefaultCompression))
			layers = append(layers, layer)
			layerNames = append(layerNames, name)
			diffIDs = append(diffIDs, fmt.Sprintf("sha256:%x", sha256.Sum256(plain)))
		}
		config, configName := blob("config.v1+json", encode(object{
			"os": t.os, "architecture": t.arch, "created": r.time, "config": m.config,
			"rootfs": object{"type": "layers", "diff_ids": diffIDs}}))
		manifest, _ := blob("manifest.v1+json", encode(object{"schemaVersion": 2,
			"mediaType": ociType + "manifest.v1+json", "config": config, "layers": layers}))
		manifest["platform"] = object{"os": t.os, "architecture": t.arch}
		tags := []string{m.name + ":" + r.version + "-" + t.arch}
		if i == 0 {
			tags = append(tags, m.name+":"+r.version, m.name+":"+m.tag)
		}
		manifests = append(manifests, manifest)
		forDocker = append(forDocker, object{"Config": configName, "Layers": layerNames, "RepoTags": tags})
	}
	all, _ := blob("index.v1+json", index(manifests))
	all["annotations"] = object{"org.opencontainers.image.ref.name": m.tag,
		"io.containerd.image.name": "docker.io/library/" + m.name + ":" + m.tag}
	files = append(files, text("index.json", index([]object{all})), text("manifest.json", encode(forDocker)))
	return r.write(m.file+"-"+r.version+".tar", r.tar("", files))
}
