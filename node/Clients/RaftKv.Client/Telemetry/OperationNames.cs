namespace RaftKv.Client;

/// <summary>The operation names that several classes use. They appear in spans, metrics and events, so they must not change.</summary>
internal static class OperationNames
{
    public const string LeaseGet = "lease get";
    public const string LeaseRenew = "lease renew";
    public const string LeaseRevoke = "lease revoke";
}
