package front

import (
	"bytes"
	"encoding/xml"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// element is any XML without attributes.
type element struct {
	XMLName  xml.Name
	Text     string     `xml:",chardata"`
	Children []*element `xml:",any"`
}

// stripTerminatedAddresses removes the fields of terminated instances that moto reports but EC2 does not.
func stripTerminatedAddresses(response *http.Response) error {
	if !strings.Contains(response.Request.Header.Get("Authorization"), "/ec2/") {
		return nil
	}
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if err := response.Body.Close(); err != nil {
		return err
	}
	if bytes.Contains(text, []byte(">terminated<")) {
		var root element
		if err := xml.Unmarshal(text, &root); err != nil {
			return err
		}
		root.stripAddresses()
		if text, err = xml.Marshal(root); err != nil {
			return err
		}
	}
	response.Body, response.ContentLength = io.NopCloser(bytes.NewReader(text)), int64(len(text))
	response.Header.Set("Content-Length", strconv.Itoa(len(text)))
	return nil
}

func (e *element) stripAddresses() {
	e.XMLName.Space, e.Text = "", strings.TrimSpace(e.Text)
	if e.findChild("instanceState").findChild("name").Text == "terminated" {
		gone := []string{"privateIpAddress", "ipAddress", "subnetId", "vpcId", "networkInterfaceSet"}
		e.Children = slices.DeleteFunc(e.Children, func(c *element) bool { return slices.Contains(gone, c.XMLName.Local) })
		e.findChild("privateDnsName").Text, e.findChild("dnsName").Text = "", ""
	}
	for _, c := range e.Children {
		c.stripAddresses()
	}
}

// findChild returns the child with the given name, or an empty element if there is none.
func (e *element) findChild(name string) *element {
	for _, c := range e.Children {
		if c.XMLName.Local == name {
			return c
		}
	}
	return &element{}
}
