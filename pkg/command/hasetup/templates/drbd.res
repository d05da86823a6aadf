resource {{.Pool}} {
	net {
		# A write is acknowledged once both hosts have it.
		protocol C;
		# timeout and ping-timeout count tenths of a second.
		timeout {{seconds .Timeouts.Silence}}0;
		ping-timeout {{seconds .Timeouts.Silence}}0;
		ping-int {{next (seconds .Timeouts.Silence)}};
		connect-int {{next (seconds .Timeouts.Silence)}};
		cram-hmac-alg sha256;
		shared-secret "{{.Secret}}";
	}
	disk {
		# Without a connection, I/O waits until fence-peer succeeds.
		fencing resource-and-stonith;
		on-io-error detach;
		# DRBD's default slows a resynchronization to 250 KiB/s while the pool is in use.
		c-min-rate 10M;
		c-fill-target 1M;
	}
	handlers {
		fence-peer "{{.Program}} ha fence-peer {{.Self.Name}} {{.Peer.Name}} {{.Volumes}}";
		unfence-peer "{{.Program}} ha unfence-peer {{.Self.Name}} {{.Peer.Name}} {{.Volumes}}";
	}
{{- range .Hosts}}
	on {{.Name}} {
		address {{drbdAddress .ReplicationAddress}};
{{- range $i, $disk := .Disks}}
		volume {{$i}} {
			device minor {{$i}};
			disk "{{$disk}}";
			meta-disk internal;
		}
{{- end}}
	}
{{- end}}
}
