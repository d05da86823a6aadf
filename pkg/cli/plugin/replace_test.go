package plugin

import "testing"

func replacingWorld(t *testing.T) *world {
	w := newWorld(t)
	answer := func(state string) reply {
		return reply{Out: []byte(`{"digest": "d1", "volumes": [{"volume": "tank/pv-data", "owner": {"namespace": "shop", "claim": "data"}, "outgoing": "0123", "state": "` + state + `"}]}`)}
	}
	w.Replies["--dry-run"], w.Replies["--step=exchange"] = answer("planned"), answer("replaced")
	w.add("pods/shop/web", "spec: {volumes: [{persistentVolumeClaim: {claimName: data}}]}")
	return w
}

func TestAReplacementNeedsAConfirmation(t *testing.T) {
	w := replacingWorld(t)
	w.expect("backup restore data --replace", 1, "use --yes", "!--step")
	w.expect("backup restore data --replace --yes --dry-run", 0, "Pod shop/web", "!--step")
	w.expect("backup restore -A --replace --yes", 1, "all namespaces", "!--dry-run")
}

func TestAReplacementNamesTheBoundVolumeAndStopsNothing(t *testing.T) {
	w := replacingWorld(t)
	w.addClaim("foreign", "another")
	for _, selection := range []string{"data", "-n shop"} {
		w.expect("backup restore --replace --yes "+selection, 0, "--step=restore --confirmed=d1 tank/pv-data\n", "--step=exchange --confirmed=d1 --json tank/pv-data\n",
			"kubectl -n shop delete pod/web", "replaced the data of shop/data; --undo brings back 0123")
	}
	if w.Objects["pods/shop/web"] == nil {
		t.Error("the pod is gone")
	}
}

func TestAFailedRestoreStartsNoExchange(t *testing.T) {
	w := replacingWorld(t)
	w.Replies["--step=restore"] = reply{Status: 1}
	w.expect("backup restore data --replace --yes", 1, "add --cancel", "!--step=exchange")
}

func TestEachStepSkipsWhatThePlanHasSkipped(t *testing.T) {
	w := replacingWorld(t)
	w.Replies["--dry-run"] = reply{Out: []byte(`{"digest": "d1", "volumes": [{"volume": "tank/pv-data", "state": "planned"}, {"volume": "tank/new", "state": "skipped"}]}`)}
	w.expect("backup restore -n shop --replace --yes", 0, "--step=restore --confirmed=d1 --skipped=tank/new", "--step=exchange --confirmed=d1 --skipped=tank/new")
}
