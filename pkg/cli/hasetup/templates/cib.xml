{{- /* The admin_epoch makes this configuration win against the empty one of a new host. */ -}}
<cib admin_epoch="1">
<configuration>
<crm_config>
  <cluster_property_set id="cib-bootstrap-options">
    <nvpair id="cib-bootstrap-options-stonith-enabled" name="stonith-enabled" value="true"/>
    <nvpair id="cib-bootstrap-options-no-quorum-policy" name="no-quorum-policy" value="stop"/>
    <nvpair id="cib-bootstrap-options-stonith-watchdog-timeout" name="stonith-watchdog-timeout" value="{{if .WatchdogDevice}}{{seconds .Timeouts.SelfFence}}{{else}}0{{end}}"/>
    <nvpair id="cib-bootstrap-options-stonith-timeout" name="stonith-timeout" value="{{seconds .Timeouts.Fence}}"/>
    {{- /* By default, a host that learns of its own fencing stops Pacemaker and waits for a person. */}}
    <nvpair id="cib-bootstrap-options-fence-reaction" name="fence-reaction" value="panic"/>
  </cluster_property_set>
</crm_config>
<resources>
  <primitive id="{{.PoolResource}}" class="ocf" provider="tarn" type="pool">
    <instance_attributes id="tarn-pool-parameters">
      <nvpair id="tarn-pool-pool" name="pool" value="{{.Pool}}"/>
      <nvpair id="tarn-pool-devices" name="devices" value="{{.Devices}}"/>
      <nvpair id="tarn-pool-nfs-locks" name="nfs_locks" value="{{.ManagesNFS}}"/>
      <nvpair id="tarn-pool-grace" name="grace" value="{{seconds .Timeouts.Grace}}s"/>
    </instance_attributes>
    <meta_attributes id="tarn-pool-options">
      <nvpair id="tarn-pool-stickiness" name="resource-stickiness" value="100"/>
      <nvpair id="tarn-pool-threshold" name="migration-threshold" value="1"/>
      <nvpair id="tarn-pool-failure-timeout" name="failure-timeout" value="5min"/>
{{- if not .SharedDisks}}
      {{- /* By default, a paused host that resumes with the pool would also stop its successor. */}}
      <nvpair id="tarn-pool-multiple-active" name="multiple-active" value="stop_unexpected"/>
{{- end}}
    </meta_attributes>
    <operations>
      <op id="tarn-pool-start" name="start" interval="0" timeout="30min"/>
      <op id="tarn-pool-stop" name="stop" interval="0" timeout="{{seconds .Timeouts.Grace | times 3}}s"/>
      <op id="tarn-pool-monitor" name="monitor" interval="{{seconds .Timeouts.Silence | times 4}}s" timeout="{{seconds .Timeouts.Grace | times 2}}s"/>
    </operations>
  </primitive>
{{- if not .SharedDisks}}
  <clone id="{{.DisksResource}}">
    <meta_attributes id="tarn-disks-options">
      <nvpair id="tarn-disks-promotable" name="promotable" value="true"/>
      <nvpair id="tarn-disks-max" name="clone-max" value="2"/>
      <nvpair id="tarn-disks-notify" name="notify" value="{{.Joined}}"/>
      <nvpair id="tarn-disks-failure-timeout" name="failure-timeout" value="5min"/>
    </meta_attributes>
{{- if .Joined}}
    <primitive id="tarn-drbd" class="ocf" provider="linbit" type="drbd">
      <instance_attributes id="tarn-drbd-parameters">
        <nvpair id="tarn-drbd-resource" name="drbd_resource" value="{{.Pool}}"/>
        <nvpair id="tarn-drbd-unfence" name="unfence_if_all_uptodate" value="true"/>
      </instance_attributes>
{{- else}}
    <primitive id="tarn-drbd" class="ocf" provider="tarn" type="disks">
      <instance_attributes id="tarn-drbd-parameters">
        <nvpair id="tarn-drbd-pool" name="pool" value="{{.Pool}}"/>
        <nvpair id="tarn-drbd-disks" name="disks" value="{{.Volumes}}"/>
      </instance_attributes>
{{- end}}
      <operations>
{{- range list "start" "stop" "promote" "demote"}}
        <op id="tarn-drbd-{{.}}" name="{{.}}" interval="0" timeout="{{seconds $.Timeouts.Grace | times 2}}s"/>
{{- end}}
        {{- /* Pacemaker needs a different interval for each role. */}}
        <op id="tarn-drbd-monitor-promoted" name="monitor" role="Promoted" interval="{{seconds .Timeouts.Silence | times 3}}s" timeout="{{seconds .Timeouts.Grace | times 2}}s"/>
        <op id="tarn-drbd-monitor-unpromoted" name="monitor" role="Unpromoted" interval="{{seconds .Timeouts.Silence | times 3 | next}}s" timeout="{{seconds .Timeouts.Grace | times 2}}s"/>
      </operations>
    </primitive>
  </clone>
{{- end}}
</resources>
<constraints>
{{- if not .SharedDisks}}
  <rsc_colocation id="tarn-pool-with-disks" rsc="{{.PoolResource}}" with-rsc="{{.DisksResource}}" with-rsc-role="Promoted" score="INFINITY"/>
  <rsc_order id="tarn-pool-after-disks" first="{{.DisksResource}}" first-action="promote" then="{{.PoolResource}}" then-action="start"/>
{{- if not .Joined}}
  {{- /* A paused host that resumes erases the scores of its successor (peer_update_callback in controld_callbacks.c). */}}
  <rsc_location id="tarn-disks-without-score" rsc="{{.DisksResource}}">
    <rule id="tarn-disks-without-score-rule" role="Promoted" score="10000">
      <expression id="tarn-disks-without-score-test" attribute="master-tarn-drbd" operation="not_defined"/>
    </rule>
  </rsc_location>
{{- end}}
{{- end}}
</constraints>
</configuration>
</cib>
