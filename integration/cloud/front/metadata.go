package front

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"time"
)

const (
	ttlHeader   = "X-Aws-Ec2-Metadata-Token-Ttl-Seconds"
	tokenHeader = "X-Aws-Ec2-Metadata-Token"
)

// Metadata serves IMDSv2. It identifies an instance by its source address.
func (s *Server) Metadata(w http.ResponseWriter, r *http.Request) {
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // set by net/http, so it is valid
	me, known := s.currentState().Instances[from.Addr()]
	token := "token-of-" + me.ID
	page, exists := me.metadataPages(from.Addr())[r.URL.Path]
	asksForToken := r.Method == http.MethodPut && r.URL.Path == "/latest/api/token"
	switch {
	case !known:
		http.Error(w, "the caller is not an instance", http.StatusForbidden)
	case asksForToken && r.Header.Get(ttlHeader) == "":
		http.Error(w, "Bad Request", http.StatusBadRequest)
	case asksForToken:
		w.Header().Set(ttlHeader, r.Header.Get(ttlHeader))
		fmt.Fprint(w, token)
	case r.Header.Get(tokenHeader) != token:
		http.Error(w, "Unauthorized", http.StatusUnauthorized)
	case !exists:
		http.NotFound(w, r)
	default:
		fmt.Fprint(w, page)
	}
}

func (i Instance) metadataPages(address netip.Addr) map[string]string {
	const meta, roles = "/latest/meta-data/", "/latest/meta-data/iam/security-credentials"
	now := time.Now().UTC()
	return map[string]string{
		"/latest/user-data":                  i.UserData,
		meta + "instance-id":                 i.ID,
		meta + "local-ipv4":                  address.String(),
		meta + "placement/region":            i.Region,
		meta + "placement/availability-zone": i.Region + "a",
		roles:                                Role,
		roles + "/":                          Role,
		roles + "/" + Role: formatDocument(map[string]string{
			"Code": "Success", "Type": "AWS-HMAC", "AccessKeyId": InstanceKey, "SecretAccessKey": SecretKey,
			"Token": sessionToken, "LastUpdated": now.Format(time.RFC3339),
			"Expiration": now.Add(6 * time.Hour).Format(time.RFC3339),
		}),
		"/latest/dynamic/instance-identity/document": formatDocument(map[string]string{
			"accountId": Account, "instanceId": i.ID, "region": i.Region, "availabilityZone": i.Region + "a",
			"privateIp": address.String(), "version": "2017-09-30",
		}),
	}
}

// formatDocument formats JSON as EC2 does, with a space before each colon. Scripts that parse it must handle that.
func formatDocument(fields map[string]string) string {
	text, _ := json.MarshalIndent(fields, "", "  ") // strings cannot fail
	return strings.ReplaceAll(string(text), `": `, `" : `)
}
