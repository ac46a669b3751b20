<AccessControlPolicy xmlns="http://s3.amazonaws.com/doc/2006-03-01/" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">
<Owner><ID>ann</ID></Owner><AccessControlList>
<Grant><Grantee xsi:type="CanonicalUser"><ID>bob</ID></Grantee><Permission>WRITE_ACP</Permission></Grant>
<Grant><Grantee xsi:type="Group"><URI>http://acs.amazonaws.com/groups/global/AllUsers</URI></Grantee><Permission>READ</Permission></Grant>
</AccessControlList></AccessControlPolicy>
