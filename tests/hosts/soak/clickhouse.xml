<!-- The manual's settings, with TLS and a login. applications.py fills in the names in braces. -->
<clickhouse>
  <zookeeper replace="replace">
    <node><host>zk1</host><port>2281</port><secure>1</secure></node>
    <node><host>zk2</host><port>2281</port><secure>1</secure></node>
    <node><host>zk3</host><port>2281</port><secure>1</secure></node>
    <root>/clickhouse</root>
    <identity>clickhouse:{password}</identity>
  </zookeeper>
  <openSSL>
    <client>
      <certificateFile>{tls}/client.pem</certificateFile>
      <privateKeyFile>{tls}/client.pem</privateKeyFile>
      <caConfig>{tls}/ca.pem</caConfig>
      <loadDefaultCAFile>false</loadDefaultCAFile>
      <verificationMode>strict</verificationMode>
      <invalidCertificateHandler><name>RejectCertificateHandler</name></invalidCertificateHandler>
    </client>
  </openSSL>
</clickhouse>
