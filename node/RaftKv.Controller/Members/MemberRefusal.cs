namespace RaftKv.Controller;

/// <summary>The refusals of a change of members for which etcd has an error of its own. The numbers are on the wire.</summary>
public enum MemberRefusal : byte
{
    None,
    UrlTaken,
    NotLearner,
    NotInSync,
}
