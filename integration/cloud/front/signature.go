package front

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"regexp"
	"strings"
)

var signature = regexp.MustCompile(`Credential=[^/]+/([^,]+), *SignedHeaders=([^,]+), *Signature=(\w+)`)

// hasValidSignature verifies Signature Version 4, which moto does not check. S3 takes the body's digest from a header.
func hasValidSignature(r *http.Request, service string, body []byte) bool {
	found := signature.FindStringSubmatch(r.Header.Get("Authorization"))
	if found == nil {
		return false
	}
	scope, names, given := found[1], found[2], found[3]
	digest := fmt.Sprintf("%x", sha256.Sum256(body))
	if service == "s3" {
		digest = r.Header.Get("X-Amz-Content-Sha256")
	}
	lines := []string{r.Method, r.URL.EscapedPath(), strings.ReplaceAll(r.URL.Query().Encode(), "+", "%20")}
	for name := range strings.SplitSeq(names, ";") {
		value := strings.Join(r.Header.Values(name), ",")
		if name == "host" {
			value = r.Host
		}
		lines = append(lines, name+":"+strings.Join(strings.Fields(value), " "))
	}
	canonical := strings.Join(append(lines, "", names, digest), "\n")
	text := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x",
		r.Header.Get("X-Amz-Date"), scope, sha256.Sum256([]byte(canonical)))
	sum := []byte("AWS4" + SecretKey)
	for _, part := range append(strings.Split(scope, "/"), text) {
		mac := hmac.New(sha256.New, sum)
		mac.Write([]byte(part))
		sum = mac.Sum(nil)
	}
	return fmt.Sprintf("%x", sum) == given
}
