{{if not .Layout.Joined -}}
# Each disk has its own resource. The handlers cover all disks together.
{{end -}}
{{range $group, $minors := .Layout.Groups -}}
resource {{$.Layout.Resource $group}} {
	net {
		# A write is acknowledged once both hosts have it.
		protocol C;
		# timeout and ping-timeout count tenths of a second.
		timeout {{seconds $.Timeouts.Silence}}0;
		ping-timeout {{seconds $.Timeouts.Silence}}0;
		ping-int {{next (seconds $.Timeouts.Silence)}};
		connect-int {{next (seconds $.Timeouts.Silence)}};
		cram-hmac-alg sha256;
		shared-secret "{{$.Secret}}";
		# A resynchronization requests at most half as many pages in 100 ms, which gives 640 MiB/s.
		max-buffers 32768;
		# Hosts that differ in this setting do not connect. A connected host adopts it from the other.
		verify-alg crc32c;
	}
	disk {
		# Without a connection, I/O waits until fence-peer succeeds.
		fencing resource-and-stonith;
		on-io-error detach;
		# DRBD's default slows a resynchronization to 250 KiB/s while the pool is in use.
		c-min-rate 80M;
		c-max-rate 640M;
		c-fill-target 2M;
	}
	handlers {
		fence-peer "{{$.Program}} ha fence-peer {{$.Self.Name}} {{$.Peer.Name}} {{$.Volumes}}";
		unfence-peer "{{$.Program}} ha unfence-peer {{$.Self.Name}} {{$.Peer.Name}} {{$.Volumes}}";
{{- if not $.Layout.Joined}}
		split-brain "touch {{$.SplitBrainFile}}";
{{- end}}
	}
{{- range $host := $.Hosts}}
	on {{.Name}} {
		address {{drbdAddress .ReplicationAddress $group}};
{{- range $volume, $minor := $minors}}
		volume {{$volume}} {
			device minor {{$minor}};
			disk "{{index $host.Disks $minor}}";
			meta-disk internal;
		}
{{- end}}
	}
{{- end}}
}
{{end -}}
