package clonesource

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

func runFakeRepository(_ context.Context, out io.Writer, args ...string) error {
	answer, known := map[string]string{
		"repo-ls backup":  `{".":{"type":"path"},"orders":{"type":"path"},"stock":{"type":"path"}}`,
		"repo-ls missing": `{".":{"type":"path"}}`,
		"repo-ls file":    `{".":{"type":"file","size":10,"time":5}}`, "repo-get file": "0123456789",
		"repo-ls large": `{".":{"type":"file","size":99999999,"time":5}}`, "repo-get large": "0123456789",
	}[args[0]+" "+path.Base(args[1])]
	if !known {
		return errors.New("the disk has failed")
	}
	_, err := io.WriteString(out, answer)
	return err
}

// openTunnel joins both ends as the controller does, and returns the URL of the bucket.
func openTunnel(t *testing.T) string {
	requests, toServer := io.Pipe()
	fromServer, replies := io.Pipe()
	serverInput, clientInput := bufio.NewReader(requests), bufio.NewReader(fromServer)
	g := describeRepositories("repo1-path=/a\nrepo2-host=b\n")
	p := proxy{greeting: g, configFile: t.TempDir() + "/clone.conf", group: os.Getgid(), key: "KEY"}
	held, release := io.Pipe()
	ended := make(chan error)
	go serveBucket(&bucket{greeting: g, stanza: "orders", run: runFakeRepository},
		helper.Stdio{In: io.MultiReader(held, serverInput), Out: replies})
	clientInput.ReadString('\n')
	go func() { ended <- p.serveLoopback(t.Context(), helper.Stdio{In: clientInput, Out: toServer}) }()
	serverInput.ReadString('\n')
	release.Close()
	t.Cleanup(func() {
		replies.Close()
		<-ended
		toServer.Close()
		if _, err := os.Stat(p.configFile); err == nil {
			t.Error("the configuration outlives the tunnel")
		}
	})
	config, _ := os.ReadFile(p.configFile)
	_, rest, _ := strings.Cut(string(config), "endpoint=")
	return "https://" + strings.Fields(rest)[0] + "/repo1/"
}

func TestTunnelOnlyReadsTheStanza(t *testing.T) {
	url := openTunnel(t)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	send := func(method, file, key, part string) string {
		request, _ := http.NewRequest(method, url+file, nil)
		request.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential="+key+"/x")
		request.Header.Set("Range", part)
		response, err := client.Do(request)
		if err != nil {
			return "broken"
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil {
			return "broken"
		}
		return fmt.Sprintf("%d %s", response.StatusCode, body)
	}
	for _, x := range []struct{ method, file, key, part, want string }{
		{"GET", "backup/orders/file", "KEY", "", "200 0123456789"},
		{"GET", "backup/orders/file", "KEY", "bytes=2-4", "206 234"},
		{"GET", "backup/orders/large", "KEY", "bytes=7-8", "206 78"},
		{"GET", "backup/orders/large", "KEY", "", "broken"},
		{"GET", "archive/orders/missing", "KEY", "", "404"},
		{"GET", "archive/orders/unreadable", "KEY", "", "403"},
		{"GET", "?delimiter=/&prefix=archive/orders/unreadable/", "KEY", "", "403"},
		{"GET", "?delimiter=/&prefix=backup/", "KEY", "", "backup/orders/</Prefix></CommonPrefixes></List"},
		{"GET", "backup/orders/file", "other", "", "403"},
		{"GET", "backup/stock/file", "KEY", "", "403"},
		{"GET", "backup/orders/../stock/file", "KEY", "", "403"},
		{"PUT", "backup/orders/file", "KEY", "", "403"},
		{"DELETE", "backup/orders/file", "KEY", "", "403"},
	} {
		if got := send(x.method, x.file, x.key, x.part); !strings.Contains(got, x.want) {
			t.Errorf("%v: %s", x, got)
		}
	}
}

func TestEncryptFileMatchesOpenSSL(t *testing.T) {
	got := bytes.TrimPrefix(encryptFile([]byte("hello"), "pass", "12345678"), []byte("Salted__12345678"))
	if fmt.Sprintf("%x", got) != "6a7ed493c939806410552699d5635248" {
		t.Errorf("%x", got)
	}
}

func TestSetIdentifier(t *testing.T) {
	control := func(identifier uint64, size int) []byte {
		fields := append(binary.NativeEndian.AppendUint64(nil, identifier), bytes.Repeat([]byte{7}, size-8)...)
		sum := crc32.Checksum(fields, crc32.MakeTable(crc32.Castagnoli))
		return append(binary.NativeEndian.AppendUint32(fields, sum), make([]byte, 7000)...)
	}
	for _, size := range []int{288, 292} {
		file := control(1, size)
		if err := setIdentifier(file, 2); err != nil || !bytes.Equal(file, control(2, size)) {
			t.Errorf("%d bytes: %v", size, err)
		}
		if file[20]++; setIdentifier(file, 3) == nil {
			t.Error("a damaged file got a valid checksum")
		}
	}
}
