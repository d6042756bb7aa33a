package cluster

import (
	"slices"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/guard/groups"
	"github.com/pgrun/pgrun/runner"
)

var siteName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

func (r *Role) validateSite(v *runner.View) {
	if r.Site != "" && !siteName.MatchString(r.Site) {
		v.Problem("site", "%q is not a valid site name: use up to 63 letters, digits, dots, hyphens and underscores", r.Site)
	}
	if sites := groups.Sites(v, ""); v.Host.Site == "" && len(sites) > 0 {
		v.Problem("site", "is missing for %s, but other hosts of the cluster have a site, such as %s: "+
			"set it for all hosts or for none", v.Host.Name, sites[0])
	}
}

func (r *Role) validatePreferredSite(v *runner.View) {
	site, all := r.PreferredSite, groups.Sites(v, "")
	switch {
	case site == "" || slices.Contains(groups.Sites(v, "postgres"), site):
	// Some expected hosts are missing and may be the ones at this site. Report nothing, so that status and switchover
	// still work.
	case r.Expected.Missing(v.Size) != "":
	case len(all) == 0:
		v.Problem("preferred_site", "has no effect while no host has a site: set cluster.site for each host")
	case slices.Contains(all, site):
		v.Problem("preferred_site", "the site %s has no host of the group postgres, so no leader can be there", site)
	default:
		v.Problem("preferred_site", "no host of the cluster is at the site %q%s", site, spelling.DidYouMean(site, all))
	}
}
