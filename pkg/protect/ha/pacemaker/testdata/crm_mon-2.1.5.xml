<pacemaker-result api-version="2.25" request="crm_mon -1 --inactive --output-as=xml --exclude=fencing">
  <pacemakerd sys_from="pacemakerd" state="running" last_updated="2026-12-27 13:36:32Z"/>
  <summary>
    <stack type="corosync"/>
    <current_dc present="true" version="2.1.5-a3f44794f94" name="a" id="1" with_quorum="true" mixed_version="false"/>
    <last_update time="Sun Dec 27 13:36:33 2026"/>
    <last_change time="Sun Dec 27 13:32:32 2026" user="root" client="cibadmin" origin="b"/>
    <nodes_configured number="2"/>
    <resources_configured number="3" disabled="0" blocked="0"/>
    <cluster_options stonith-enabled="true" symmetric-cluster="true" no-quorum-policy="stop" maintenance-mode="false" stop-all-resources="false" stonith-timeout-ms="90000" priority-fencing-delay-ms="0"/>
  </summary>
  <nodes>
    <node name="a" id="1" online="true" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false" health="green" feature_set="3.16.1" shutdown="false" expected_up="true" is_dc="true" resources_running="2" type="member"/>
    <node name="b" id="2" online="true" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false" health="green" feature_set="3.16.1" shutdown="false" expected_up="true" is_dc="false" resources_running="1" type="member"/>
  </nodes>
  <resources>
    <resource id="tarn-pool" resource_agent="ocf:tarn:pool" role="Started" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
      <node name="a" id="1" cached="true"/>
    </resource>
    <clone id="tarn-disks" multi_state="true" unique="false" managed="true" disabled="false" failed="false" failure_ignored="false">
      <resource id="tarn-drbd" resource_agent="ocf:linbit:drbd" role="Promoted" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="a" id="1" cached="true"/>
      </resource>
      <resource id="tarn-drbd" resource_agent="ocf:linbit:drbd" role="Unpromoted" active="true" orphaned="false" blocked="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="b" id="2" cached="true"/>
      </resource>
    </clone>
  </resources>
  <node_attributes>
    <node name="a">
      <attribute name="master-tarn-drbd" value="10000"/>
    </node>
    <node name="b">
      <attribute name="master-tarn-drbd" value="10000"/>
    </node>
  </node_attributes>
  <node_history>
    <node name="a">
      <resource_history id="tarn-pool" orphan="false" migration-threshold="1">
        <operation_history call="14" task="start" rc="0" rc_text="ok" last-rc-change="Sun Dec 27 13:33:34 2026" exec-time="25180ms" queue-time="0ms"/>
        <operation_history call="15" task="monitor" rc="0" rc_text="ok" interval="40000ms" last-rc-change="Sun Dec 27 13:33:59 2026" exec-time="1378ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="tarn-drbd" orphan="false" migration-threshold="1000000">
        <operation_history call="10" task="probe" rc="0" rc_text="ok" last-rc-change="Sun Dec 27 13:33:01 2026" exec-time="8116ms" queue-time="0ms"/>
        <operation_history call="12" task="promote" rc="0" rc_text="ok" last-rc-change="Sun Dec 27 13:33:20 2026" exec-time="1695ms" queue-time="19ms"/>
        <operation_history call="16" task="monitor" rc="8" rc_text="promoted" interval="30000ms" last-rc-change="Sun Dec 27 13:34:03 2026" exec-time="2458ms" queue-time="0ms"/>
      </resource_history>
    </node>
    <node name="b">
      <resource_history id="tarn-drbd" orphan="false" migration-threshold="1000000">
        <operation_history call="10" task="probe" rc="0" rc_text="ok" last-rc-change="Sun Dec 27 13:33:13 2026" exec-time="2899ms" queue-time="0ms"/>
        <operation_history call="10" task="probe" rc="0" rc_text="ok" last-rc-change="Sun Dec 27 13:33:13 2026" exec-time="2899ms" queue-time="0ms"/>
        <operation_history call="13" task="monitor" rc="0" rc_text="ok" interval="31000ms" last-rc-change="Sun Dec 27 13:34:03 2026" exec-time="7854ms" queue-time="0ms"/>
      </resource_history>
    </node>
  </node_history>
  <status code="0" message="OK"/>
</pacemaker-result>
