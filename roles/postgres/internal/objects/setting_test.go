package objects

import "testing"

func TestAListOfARoleIsSetByElements(t *testing.T) {
	settings := section(t, "roles: [{name: app, settings: {search_path: [$user, public]}}]").scopes()[0]
	if _, values := settings.plan(nil); values["v0_0"] != "$user" || values["v0_1"] != "public" {
		t.Errorf("%q", values)
	}
	if text, _ := settings.plan(map[string]string{"search_path": `"$user", public`}); text != "" {
		t.Errorf("a second run: %s", text)
	}
}
