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

// forgetAddresses takes from a terminated instance what EC2 no longer reports of one, and moto does.
func forgetAddresses(response *http.Response) error {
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
		root.forget()
		if text, err = xml.Marshal(root); err != nil {
			return err
		}
	}
	response.Body, response.ContentLength = io.NopCloser(bytes.NewReader(text)), int64(len(text))
	response.Header.Set("Content-Length", strconv.Itoa(len(text)))
	return nil
}

func (e *element) forget() {
	e.XMLName.Space, e.Text = "", strings.TrimSpace(e.Text)
	if e.child("instanceState").child("name").Text == "terminated" {
		gone := []string{"privateIpAddress", "ipAddress", "subnetId", "vpcId", "networkInterfaceSet"}
		e.Children = slices.DeleteFunc(e.Children, func(c *element) bool { return slices.Contains(gone, c.XMLName.Local) })
		e.child("privateDnsName").Text, e.child("dnsName").Text = "", ""
	}
	for _, c := range e.Children {
		c.forget()
	}
}

// child returns an empty element where there is none of that name.
func (e *element) child(name string) *element {
	for _, c := range e.Children {
		if c.XMLName.Local == name {
			return c
		}
	}
	return &element{}
}
